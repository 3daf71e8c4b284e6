/** Runs the contract suites on a SQL database. */
import { createPool } from 'mysql2'
import pg from 'pg'
import { describe } from 'vitest'
import type { DatabaseServer } from '../support/databases/server.js'
import { IS_FULL_MATRIX } from '../support/matrix.js'
import { OBJECT_NAMES, type ObjectName } from './plan.js'
import { sqlEnvironment, type SqlDeployment } from './sql-environment.js'
import { SUITES } from './suites.js'
import { Harness, type Depth } from './harness.js'

/** Creates a client library's pool. Holdfast reads only its connection settings. */
export type OpenPool = (url: string) => { readonly pool: object; readonly end: () => unknown }

export const POOLS = {
  pg: (connectionString) => {
    const pool = new pg.Pool({ connectionString })
    return { pool, end: () => pool.end() }
  },
  mysql2: (uri) => {
    const pool = createPool(uri)
    return {
      pool,
      end: () => {
        pool.end()
      },
    }
  },
} satisfies Record<string, OpenPool>

/** The options that adapt the suites to a database. */
export interface SqlContractOptions {
  readonly openPool: OpenPool
  /** Whether the database notifies waiters of releases. */
  readonly messages: boolean
  readonly objects: readonly ObjectName[]
  /** The depth for the objects other than the plain lock, which always runs its complete suite. */
  readonly depth: Depth
}

/** `watch` is not supported on SQL databases. */
export const SQL_OBJECTS = OBJECT_NAMES.filter((name) => name !== 'watch')

/** Declares the contract suites. Each Holdfast opens its own connections. */
export function declareSqlContracts(
  title: string,
  start: () => Promise<DatabaseServer>,
  { openPool, ...options }: SqlContractOptions,
): void {
  const deploy = async () => {
    const server = await start()
    return { openPool: () => openPool(server.url), [Symbol.asyncDispose]: () => server.stop() }
  }
  declareContractsOn(title, deploy, options)
}

/** Declares the contract suites on a database server or a SQLite file. */
export function declareContractsOn(
  title: string,
  deploy: () => Promise<SqlDeployment>,
  { messages, objects, depth }: Omit<SqlContractOptions, 'openPool'>,
): void {
  describe(title, () => {
    const harness = new Harness(() => sqlEnvironment(deploy), { realTime: true, redis: false, messages })
    for (const object of objects)
      SUITES[object](harness, object === 'lock' || IS_FULL_MATRIX ? 'complete' : depth)
  })
}
