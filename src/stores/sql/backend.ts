import type { SqlDriver } from './connections/driver.js'
import { sqlDriverOf } from './clients/detect.js'
import { SqlEngine } from './engine.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import type { Backend } from '../../engine/backend.js'

/** An engine on a database, with connections of its own. */
export function createSqlBackend(
  driver: SqlDriver,
  settings: ResolvedHoldfastOptions,
  userSupplied: boolean,
): Backend {
  const { clock, commandTimeout, database } = settings
  const engine = new SqlEngine(driver, {
    clock,
    table: database.table,
    createTable: database.createTable,
    connections: database.connections,
    timeoutMs: commandTimeout,
    listener: listenerDriver(driver, settings),
  })
  // As long as a pool of the user's is open, work that ends late can still release.
  return { engine, userSupplied, close: () => (userSupplied ? Promise.resolve() : engine.end()) }
}

/** With the settings of another pool where a pooler stands before this one, which would take the messages. */
function listenerDriver(driver: SqlDriver, { subscriber }: ResolvedHoldfastOptions): SqlDriver | undefined {
  if (subscriber === 'off') return undefined
  if (subscriber === 'auto') return driver
  const listener = sqlDriverOf(subscriber)
  if (listener?.dialect === 'postgres' && driver.dialect === 'postgres') return listener
  throw new TypeError("subscriber must be 'auto', 'off' or a pool for PostgreSQL: only that has messages")
}
