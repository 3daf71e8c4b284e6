import { EventEmitter } from 'node:events'
import { fieldOf } from '../../../util/sql-query.js'
import type { SqlDriver } from '../connections/port.js'
import type { Unknown } from './shape.js'

/**
 * Lists the hooks with which a pool prepares its connections, as in `SET search_path` or `USE`. Holdfast does not run
 * them, because that would move the locks of programs that are already deployed. postgres.js has no such hook.
 */
export function poolHooks(client: Unknown, library: SqlDriver['name']): readonly string[] {
  // The promise wrapper of mysql2 forwards its listeners to the pool that it wraps.
  if (library === 'mysql2') return listeners(client['pool'] ?? client, ['connection', 'acquire'])
  if (library !== 'pg' || client['options'] === undefined) return []
  const options = ['onConnect', 'verify'].filter(
    (name) => typeof fieldOf(client['options'], name) === 'function',
  )
  return [...options, ...listeners(client, ['connect', 'acquire'])]
}

function listeners(pool: unknown, events: readonly string[]): readonly string[] {
  if (!(pool instanceof EventEmitter)) return []
  return events.filter((event) => pool.listenerCount(event) > 0).map((event) => `on('${event}')`)
}
