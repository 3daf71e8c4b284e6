/** Connections whose settings change the shape of results, or how statements are sent. */
import * as mariadb from 'mariadb'
import { createConnection, type ConnectionOptions } from 'mysql2/promise'
import pg from 'pg'
import postgres from 'postgres'
import type { SqlQuery } from '../../../src/index.ts'

/** Opens a single connection. */
export type ConnectShaped = (url: string) => Promise<{ query: SqlQuery; end: () => Promise<unknown> }>

function overPg(options: Partial<pg.QueryArrayConfig>): ConnectShaped {
  return async (connectionString) => {
    const client = new pg.Client({ connectionString })
    await client.connect()
    return { query: (text, values) => client.query({ text, values, ...options }), end: () => client.end() }
  }
}

function overPostgresJs(options: postgres.Options<never>, mode?: 'values' | 'raw'): ConnectShaped {
  return (url) => {
    const sql = postgres(url, { ...options, max: 1 })
    const query: SqlQuery = (text, values) => {
      const pending = sql.unsafe(text, values as never[])
      return mode === undefined ? pending : pending[mode]()
    }
    return Promise.resolve({ query, end: () => sql.end() })
  }
}

function overMysql2(options: ConnectionOptions, method: 'query' | 'execute' = 'query'): ConnectShaped {
  return async (uri) => {
    const connection = await createConnection({ uri, ...options })
    // MySQL cannot prepare BEGIN.
    const query: SqlQuery = (text, values) =>
      method === 'query' || text === 'BEGIN'
        ? connection.query(text, values)
        : connection.execute(text, values as never[])
    return { query, end: () => connection.end() }
  }
}

function overMariadb(options: mariadb.ConnectionConfig): ConnectShaped {
  return async (url) => {
    const { hostname: host, port, username: user, password, pathname } = new URL(url)
    const login = { host, port: Number(port), user, password, database: pathname.slice(1) }
    const connection = await mariadb.createConnection({ ...login, allowPublicKeyRetrieval: true, ...options })
    return { query: (text, values) => connection.query(text, values), end: () => connection.end() }
  }
}

export const POSTGRES_SHAPES: Readonly<Record<string, ConnectShaped>> = {
  'pg with array rows': overPg({ rowMode: 'array' }),
  'postgres.js with camel case': overPostgresJs({ transform: postgres.camel }),
  'postgres.js with upper case': overPostgresJs({ transform: { column: (name) => name.toUpperCase() } }),
  'postgres.js with array rows': overPostgresJs({}, 'values'),
  'postgres.js with raw bytes': overPostgresJs({}, 'raw'),
}

export const MYSQL_SHAPES: Readonly<Record<string, ConnectShaped>> = {
  'mysql2 with array rows': overMysql2({ rowsAsArray: true }),
  'mysql2 with nested tables': overMysql2({ nestTables: true }),
  'mysql2 with table prefixes': overMysql2({ nestTables: '_' }),
  'mysql2 without type casts': overMysql2({ typeCast: false }),
  'mysql2 with prepared statements': overMysql2({}, 'execute'),
  'mariadb with bigints': overMariadb({}),
  'mariadb with array rows and metadata': overMariadb({ rowsAsArray: true, metaAsArray: true }),
}
