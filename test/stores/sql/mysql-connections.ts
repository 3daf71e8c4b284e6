import mysql, { type PoolOptions } from 'mysql2'
import mysqlPromised from 'mysql2/promise'
import { openSql } from '../../../src/stores/sql/clients/connect.js'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.js'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.js'
import type { DatabaseProfile, UserClient } from './connections.suite.js'

const TIMEOUT_MS = 5_000

/** The driver for what a user passes. */
export function driverOf(client: unknown): SqlDriver {
  const driver = sqlDriverOf(client)
  if (driver === undefined) throw new Error('not recognised')
  return driver
}

/** What must not matter to us. */
const UNUSUAL_OPTIONS: PoolOptions = {
  flags: ['-FOUND_ROWS'],
  supportBigNumbers: true,
  bigNumberStrings: true,
  namedPlaceholders: true,
  nestTables: true,
  typeCast: () => 'cast',
  charset: 'latin1',
}

async function byAddress(url: string, library: string): Promise<UserClient> {
  const find = (name: string) => (name === library ? import(library) : Promise.resolve(undefined))
  return {
    driver: await openSql(withPublicKeyRetrieval(url), TIMEOUT_MS, find),
    end: () => Promise.resolve(),
  }
}

/** MySQL wants to see a password that it does not remember, and the libraries show it without TLS only to those who allow it. */
export function withPublicKeyRetrieval(url: string): string {
  return `${url}?allowPublicKeyRetrieval=true`
}

/** All but how to start it, for MySQL and MariaDB. */
export const MYSQL: Omit<DatabaseProfile, 'start'> = {
  clients: {
    'a pool of mysql2': (uri) => {
      const pool = mysql.createPool({ ...UNUSUAL_OPTIONS, uri: withPublicKeyRetrieval(uri) })
      return { driver: driverOf(pool), end: () => pool.promise().end() }
    },
    'a pool of mysql2 with promises': (uri) => {
      const pool = mysqlPromised.createPool(withPublicKeyRetrieval(uri))
      return { driver: driverOf(pool), end: () => pool.end() }
    },
    'a connection of mysql2': async (uri) => {
      const connection = await mysqlPromised.createConnection(withPublicKeyRetrieval(uri))
      connection.on('error', () => undefined)
      return {
        driver: driverOf(connection),
        end: async () => {
          connection.destroy()
        },
      }
    },
    'an address and mysql2': (url) => byAddress(url, 'mysql2'),
    'an address and mariadb': (url) => byAddress(url, 'mariadb'),
  },
  openOtherClient: async (url) => {
    const connection = await mysqlPromised.createConnection(withPublicKeyRetrieval(url))
    connection.on('error', () => undefined)
    return {
      query: async (sql) => {
        const [rows] = await connection.query<mysql.RowDataPacket[][]>({ sql, rowsAsArray: true })
        return rows
      },
      end: () => connection.end(),
    }
  },
  tableOptions: ' CHARACTER SET utf8mb4',
  placeholder: () => '?',
  sleep: (seconds) => `SELECT SLEEP(${String(seconds)})`,
  count: "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'holdfast'",
  ids: "SELECT id FROM information_schema.processlist WHERE user = 'holdfast'",
  lockTable: ['LOCK TABLES thing READ LOCAL'],
  lockTimeoutError: { kind: 'unavailable', outcome: 'not-applied' },
}
