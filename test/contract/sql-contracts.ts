/** The contracts on a database, each over one client library. */
import { createPool } from 'mysql2'
import pg from 'pg'
import { describe } from 'vitest'
import type { DatabaseServer } from '../support/databases/server.js'
import { OBJECT_NAMES, type ObjectName } from './plan.js'
import { sqlEnvironment } from './sql-environment.js'
import { SUITES } from './suites.js'
import { Harness } from './harness.js'

/** Makes a pool of a client library; only its settings are used. */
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

/** What differs between the databases, and what is tried. */
export interface SqlContractOptions {
  readonly openPool: OpenPool
  /** Whether it tells waiters of releases. */
  readonly messages: boolean
  readonly objects?: readonly ObjectName[]
}

/** A database has means of its own to watch data. */
const OBJECTS = OBJECT_NAMES.filter((name) => name !== 'watch')

/** Declares the contracts of these objects. Each Holdfast has connections of its own there. */
export function declareSqlContracts(
  title: string,
  start: () => Promise<DatabaseServer>,
  { openPool, messages, objects = OBJECTS }: SqlContractOptions,
): void {
  const deploy = async () => {
    const server = await start()
    return { openPool: () => openPool(server.url), [Symbol.asyncDispose]: () => server.stop() }
  }
  describe(title, () => {
    const harness = new Harness(() => sqlEnvironment(deploy), { realTime: true, messages })
    for (const object of objects) SUITES[object](harness)
  })
}
