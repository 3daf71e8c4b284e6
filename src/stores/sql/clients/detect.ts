import { refuseMariadb } from './mariadb.js'
import { mysql2DriverOf } from './mysql2.js'
import { pgDriverOf } from './pg.js'
import { poolHooks } from './pool-hooks.js'
import type { SqlDriver } from '../connections/port.js'
import { postgresDriverOf } from './postgres-js.js'
import { isObject } from './shape.js'

/**
 * Recognises a pool or a client of a library for PostgreSQL, MySQL or MariaDB by its shape, and makes a driver with its settings;
 * undefined: it is something else. No I/O, and nothing is ever asked of the pool itself.
 * @throws TypeError for what is known, and cannot be used
 */
export function sqlDriverOf(client: unknown): SqlDriver | undefined {
  if (!isObject(client)) return undefined
  refuseMariadb(client)
  const driver = pgDriverOf(client) ?? mysql2DriverOf(client) ?? postgresDriverOf(client)
  return driver && { ...driver, skippedHooks: () => poolHooks(client, driver.name) }
}
