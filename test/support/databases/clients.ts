/** For each client library, a function that runs one statement on a new connection. */
import { createConnection as connectMariadb } from 'mariadb'
import { createConnection as connectMysql2 } from 'mysql2/promise'
import pg from 'pg'
import postgres from 'postgres'
import type { RunQuery } from './server.suite.ts'

const queryWithPg: RunQuery = async (connectionString, statement) => {
  const client = new pg.Client({ connectionString })
  client.on('error', () => undefined)
  await client.connect()
  const { rows } = await client.query<Record<string, unknown>>(statement)
  await client.end()
  return rows
}

const queryWithPostgresJs: RunQuery = async (url, statement) => {
  const sql = postgres(url, { max: 1 })
  try {
    return [...(await sql.unsafe(statement))]
  } finally {
    await sql.end()
  }
}

const queryWithMysql2: RunQuery = async (url, statement) => {
  const connection = await connectMysql2(url)
  const [rows] = await connection.query(statement)
  await connection.end()
  return rows as unknown[]
}

const queryWithMariadb: RunQuery = async (url, statement) => {
  const connection = await connectMariadb(url.replace(/^mysql/, 'mariadb'))
  const rows = await connection.query<readonly unknown[]>(statement)
  await connection.end()
  return [...rows]
}

export const POSTGRES_CLIENTS = { pg: queryWithPg, 'postgres.js': queryWithPostgresJs }
export const MYSQL_CLIENTS = { mysql2: queryWithMysql2, mariadb: queryWithMariadb }
