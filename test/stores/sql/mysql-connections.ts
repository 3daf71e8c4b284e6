import mysql, { type PoolOptions } from 'mysql2'
import mysqlPromised from 'mysql2/promise'
import { openSql } from '../../support/databases/open-sql.ts'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.ts'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.ts'
import type { DatabaseProfile } from './connections.suite.ts'

const TIMEOUT_MS = 5_000

/** Returns the driver for a user-supplied pool or connection. */
export function driverOf(client: unknown): SqlDriver {
  const driver = sqlDriverOf(client)
  if (driver === undefined) throw new Error('The client is not from a supported SQL library')
  return driver
}

/** Client options that must not affect Holdfast's connections. */
const UNUSUAL_OPTIONS: PoolOptions = {
  flags: ['-FOUND_ROWS'],
  supportBigNumbers: true,
  bigNumberStrings: true,
  namedPlaceholders: true,
  nestTables: true,
  typeCast: () => 'cast',
  charset: 'latin1',
}

/** Allows public key retrieval. Without TLS, MySQL needs it to authenticate a user whose password it has not cached. */
export function withPublicKeyRetrieval(url: string): string {
  return `${url}?allowPublicKeyRetrieval=true`
}

/** The profile shared by MySQL and MariaDB, without `start`. */
export const MYSQL: Omit<DatabaseProfile, 'start'> = {
  clients: {
    'a mysql2 pool': (uri) => {
      const pool = mysql.createPool({ ...UNUSUAL_OPTIONS, uri: withPublicKeyRetrieval(uri) })
      return { driver: driverOf(pool), end: () => pool.promise().end() }
    },
    'a mysql2/promise pool': (uri) => {
      const pool = mysqlPromised.createPool(withPublicKeyRetrieval(uri))
      return { driver: driverOf(pool), end: () => pool.end() }
    },
    'a mysql2 connection': async (uri) => {
      const connection = await mysqlPromised.createConnection(withPublicKeyRetrieval(uri))
      connection.on('error', () => undefined)
      return {
        driver: driverOf(connection),
        end: async () => {
          connection.destroy()
        },
      }
    },
    'a URL and mysql2': async (url) => ({
      driver: await openSql(withPublicKeyRetrieval(url), TIMEOUT_MS),
      end: () => Promise.resolve(),
    }),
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
