/** The coordinator's admin client for a SQL database. It has its own connection and bypasses the proxies. */
import { systemClock } from '../../../src/util/clock.ts'
import { newDelivery } from '../../../src/engine/engine.ts'
import { withoutExpired, withoutValue, ttlOf, type KeyState } from '../../../src/engine/model/state.ts'
import type { EngineDriver } from '../../../src/stores/sql/sqlite-driver.ts'
import { decode, encode } from '../../../src/stores/sql/rows/codec.ts'
import { Connections } from '../../../src/stores/sql/connections/connections.ts'
import type { Dialect, Query, RowId } from '../../../src/stores/sql/dialects/dialect.ts'
import { mysqlDialect } from '../../../src/stores/sql/dialects/mysql.ts'
import {
  unescapeName,
  newVersion,
  reservationIdOf,
  rowIdOf,
  escapeName,
} from '../../../src/stores/sql/dialects/names.ts'
import { postgresDialect } from '../../../src/stores/sql/dialects/postgres.ts'
import { Table } from '../../../src/stores/sql/table.ts'
import { writeRow } from '../../../test/support/databases/write-row.ts'
import type { LockState } from './redis.ts'
import type { Holder, RemainingKey } from '../../history/events.ts'
import { retryFor } from './retry.ts'
import type { ConnectionType, AdminClient } from '../topology.ts'
import type { LockSpec } from '../../workloads/lock-specs.ts'

const retry = retryFor(10_000)
const SNAPSHOT_TIMEOUT_MS = 1_000
const SELECT_ALL_NAMES_SQL = 'SELECT name FROM holdfast_locks'

/**
 * SQL that closes all other connections of one type. A notification connection is recognised by its last
 * query, which is always LISTEN or UNLISTEN.
 */
const KILL_CONNECTIONS_SQL = {
  postgres: {
    normal: `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND query !~ 'LISTEN'`,
    pubsub: `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND query ~ '^(UN)?LISTEN'`,
  },
  mysql: {
    normal: `SELECT CONCAT('KILL ', id) FROM information_schema.processlist
      WHERE id <> CONNECTION_ID() AND user = SUBSTRING_INDEX(CURRENT_USER(), '@', 1)`,
    pubsub: undefined,
  },
  sqlite: { normal: undefined, pubsub: undefined },
} as const

const VERSION_SQL = {
  postgres: `SELECT split_part(version(), ' (', 1)`,
  mysql: 'SELECT VERSION()',
  // Each worker has its own copy of SQLite, so there is no one version.
  sqlite: `SELECT 'SQLite' AS name`,
} as const

/** The decoded state of a lock's row at the database time `nowMs`. */
interface LockRow {
  readonly state: KeyState
  readonly reservation: KeyState['reservation']
  readonly version: number | undefined
  readonly nowMs: number
}

export class SqlAdmin implements AdminClient {
  readonly #connections: Connections
  readonly #dialect: Dialect
  readonly #dialectName: EngineDriver['dialect']
  readonly #table: Table

  constructor(driver: EngineDriver) {
    this.#dialectName = driver.dialect
    this.#connections = new Connections(driver, {
      maxConnections: 1,
      timeoutMs: SNAPSHOT_TIMEOUT_MS,
      clock: systemClock,
    })
    this.#dialect = dialectOf(driver)
    // The admin client does not create the lock table, because the workers do.
    this.#table = new Table(this.#connections, driver, {
      table: { name: 'holdfast_locks' },
      createTable: false,
    })
  }

  async version(): Promise<string> {
    const sql = VERSION_SQL[this.#dialectName]
    const { rows } = await retry(() => this.#connections.run({ text: sql, values: [] }))
    const version = String(rows[0]?.[0])
    if (this.#dialectName !== 'mysql') return version
    return version.includes('MariaDB') ? `MariaDB ${version.split('-')[0] ?? ''}` : `MySQL ${version}`
  }

  /** Does nothing: a connection is opened on demand. */
  dropStaleConnection(): Promise<void> {
    return Promise.resolve()
  }

  async snapshot(spec: LockSpec): Promise<LockState> {
    const { state, nowMs } = await this.#readRow(spec.name)
    return { holders: holdersIn(state, nowMs), queue: state.fair?.owners ?? [] }
  }

  /**
   * Force-releases a lock by removing all holders from its table row. A semaphore gets its permits back. The
   * row's other data, such as the waiter queue and the fencing token, is kept.
   */
  forceRelease({ name }: LockSpec): Promise<readonly string[]> {
    // An attempt that got no reply may still have removed holders, so collect the holders across all retries.
    const removedHolderFields = new Set<string>()
    return retry(async () => {
      for (;;) {
        const { state, version, nowMs } = await this.#readRow(name)
        for (const { field } of holdersIn(state, nowMs)) removedHolderFields.add(field)
        if (version === undefined) return [...removedHolderFields]
        const row = {
          id: rowIdOf(name),
          name: escapeName(name),
          version: newVersion(),
          ...encode(withoutHolders(state)),
        }
        if (await writeRow(this.#table, row, version)) return [...removedHolderFields]
      }
    })
  }

  async killConnections(type: ConnectionType): Promise<void> {
    const sql = KILL_CONNECTIONS_SQL[this.#dialectName][type]
    if (sql === undefined) return
    const { rows } = await retry(() => this.#connections.run({ text: sql, values: [] }))
    if (this.#dialectName === 'postgres') return
    for (const [killStatement] of rows)
      // Ignore errors, because the connection to kill may have closed since it was listed.
      await this.#connections.run({ text: String(killStatement), values: [] }).catch(() => undefined)
  }

  /**
   * Lists the unexpired data in the lock table, under the key names that Redis would use for the same data.
   * One check for leftover keys then works for all stores.
   */
  async keys(locks: readonly LockSpec[]): Promise<RemainingKey[]> {
    const kindByName = new Map(locks.map(({ name, kind }) => [name, kind]))
    // Query the table directly. The library's listing returns only held locks, but the row of a free lock can
    // also contain leftover data.
    const { rows } = await retry(() => this.#connections.run({ text: SELECT_ALL_NAMES_SQL, values: [] }))
    const remainingKeys: RemainingKey[] = []
    for (const escapedName of new Set(rows.map(([name]) => String(name)))) {
      const name = unescapeName(escapedName) ?? escapedName
      const row = await retry(() => this.#readRow(name))
      remainingKeys.push(...toRemainingKeys(name, { ...row, isMutex: kindByName.get(name) === 'mutex' }))
    }
    return remainingKeys
  }

  /** Returns an empty list. A SQL subscription ends with its connection, so none can be left over. */
  channels(): Promise<readonly string[]> {
    return Promise.resolve([])
  }

  close(): void {
    void this.#connections.close()
    this.#connections.reopen()
  }

  async #readRow(name: string): Promise<LockRow> {
    const id = rowIdOf(name)
    const { nowMs, rows } = await this.#run(this.#dialect.read([id, reservationIdOf(id)]))
    const stateOf = (row: RowId): KeyState =>
      withoutExpired(decode(rows.get(row) ?? { untilMs: 0, doc: '' }), nowMs)
    const { reservation } = stateOf(reservationIdOf(id))
    return { nowMs, version: rows.get(id)?.version, state: stateOf(id), reservation }
  }

  #run<R>(query: Query<R>): Promise<R> {
    return this.#table.run(() => query, { delivery: newDelivery() })
  }
}

function dialectOf(driver: EngineDriver): Dialect {
  if (driver.dialect === 'sqlite') return driver.dialectFor('"holdfast_locks"')
  return driver.dialect === 'postgres'
    ? postgresDialect('"holdfast_locks"')
    : mysqlDialect('`holdfast_locks`')
}

/** Returns the holders that a lock's row records. An expired reader is listed with the hold count 0. */
function holdersIn({ value, permits, holds }: KeyState, nowMs: number): Holder[] {
  const activePermits = [...(permits ?? [])].filter(([, endMs]) => endMs > nowMs)
  if (activePermits.length > 0) return activePermits.map(([field]) => ({ field, count: 1 }))
  switch (value?.kind) {
    case 'mutex':
      return [{ field: value.owner, count: 1 }]
    case 'lock':
      return [...value.counts].map(([field, count]) => ({ field, count }))
    case 'read-write':
      return [...value.counts].map(([field, count]) => {
        const isActive = field.endsWith(':write') || holds?.has(`${field}:rwlock_timeout:1`) === true
        return { field, count: isActive ? count : 0 }
      })
    default:
      return []
  }
}

function withoutHolders(state: KeyState): KeyState {
  const { value, permits } = state
  if (value?.kind !== 'count') return withoutValue(state)
  return { ...state, value: { ...value, count: value.count + (permits?.size ?? 0) }, permits: new Map() }
}

function toRemainingKeys(
  name: string,
  { state, reservation, nowMs, isMutex }: LockRow & { readonly isMutex: boolean },
): RemainingKey[] {
  const { value, tombstones, token, holds, fair, round, permits } = state
  const ttlUntil = (endMs: number): number => Math.ceil(endMs - nowMs)
  const tombstonePrefix = isMutex ? 'holdfast_mutex_tombstone' : 'redisson_unlock_latch'
  const count = value?.kind === 'count' ? String(value.count) : undefined
  return [
    ...(value === undefined ? [] : [{ key: name, ttlMs: ttlOf(state, nowMs), value: count }]),
    ...[...tombstones].map(([owner, endMs]) => ({
      key: `${tombstonePrefix}:{${name}}:${owner}`,
      ttlMs: ttlUntil(endMs),
    })),
    ...(reservation === undefined
      ? []
      : [
          {
            key: `{${name}}:reservation`,
            ttlMs: ttlUntil(reservation.endMs),
            value: `${reservation.waitedMs} ${reservation.permits} ${reservation.id}`,
          },
        ]),
    ...(token === undefined ? [] : [{ key: `redisson_lock_token:{${name}}`, ttlMs: -1 }]),
    ...[...(holds ?? [])].map(([hold, endMs]) => ({ key: `{${name}}:${hold}`, ttlMs: ttlUntil(endMs) })),
    ...(fair === undefined ? [] : [{ key: `redisson_lock_queue:{${name}}`, ttlMs: -1 }]),
    ...(round === undefined ? [] : [{ key: `holdfast_round:{${name}}`, ttlMs: ttlUntil(round.endMs) }]),
    ...((permits?.size ?? 0) === 0 ? [] : [{ key: `{${name}}:timeout`, ttlMs: -1 }]),
  ]
}
