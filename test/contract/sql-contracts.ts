/** Runs the contract suites on a SQL database. */
import { createPool } from 'mysql2'
import pg from 'pg'
import { IS_FULL_MATRIX } from '../support/matrix.ts'
import { OBJECT_NAMES, type ObjectName } from './plan.ts'
import { sqlEnvironment, type SqlDeployment } from './sql-environment.ts'
import { SUITES } from './suites.ts'
import { Harness, type Depth } from './harness.ts'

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
  readonly time: 'simulated' | 'real'
  /** Set for MySQL and MariaDB. */
  readonly sharedPoll?: boolean
  /** Set to false to omit the tests that depend on timing. */
  readonly timedTests?: boolean
  readonly objects: readonly ObjectName[]
  /** The depth for the objects other than the plain lock, which always runs its complete suite. */
  readonly depth: Depth
}

/** `watch` is not supported on SQL databases. */
export const SQL_OBJECTS = OBJECT_NAMES.filter((name) => name !== 'watch')

/** Declares the contract suites on a database server or a SQLite file. Each Holdfast opens its own connections. */
export function declareSqlContracts(
  deployment: () => SqlDeployment,
  { objects, depth, ...harnessOptions }: SqlContractOptions,
): void {
  const harness = new Harness(() => sqlEnvironment(deployment()), { ...harnessOptions, redis: false })
  for (const object of objects)
    SUITES[object](harness, object === 'lock' || IS_FULL_MATRIX ? 'complete' : depth)
}
