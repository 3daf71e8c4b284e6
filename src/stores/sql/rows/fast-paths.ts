/**
 * Fast paths that skip the initial read for three common operations: acquiring a free lock, releasing a
 * cached lock, and renewing a cached lock.
 *
 * A fast path assumes the row's state and simulates the operation in memory. One SQL statement then verifies
 * the assumption and writes the result. The database's time is not known without a read, so the simulation
 * runs at time 0. This works only if the state contains no timestamp other than the lease's expiry.
 */
import type { Clock } from '../../../util/clock.js'
import { FREE, type KeyState } from '../../../engine/model/state.js'
import { FOREVER_MS, type RowColumns } from '../dialects/dialect.js'
import { newVersion, escapeName } from '../dialects/names.js'
import { encode } from './codec.js'
import type { CachedRow, RowCache } from './row-cache.js'
import { SnapshotStore, toNotification, type WakeUp } from './snapshot-store.js'
import type { RowRequest, RowKey } from './request.js'
import { StatementTracker } from './send-tracker.js'
import type { RowStatements } from './statements.js'

/** The dependencies of {@link FastPaths}. */
export interface FastPathDependencies {
  readonly clock: Clock
  readonly cache: RowCache
  readonly statements: RowStatements
  /** Delivers a wake-up to the waiters in this process. */
  readonly onWakeUp: (wakeUp: WakeUp) => void
}

/** The result of simulating an operation in memory on the state that its row is assumed to have. */
interface DryRun {
  readonly request: RowRequest
  readonly key: RowKey
  readonly reply: object
  readonly state: KeyState
  readonly columns: RowColumns
  readonly wakeUp: WakeUp | undefined
}

/**
 * A release is committed asynchronously if the lease has at most this long left. If a crash undoes the release, the
 * lock is blocked only for that time.
 */
const MAX_ASYNC_RELEASE_MS = 30_000

/** Tries to serve a request with a single statement. */
export class FastPaths {
  readonly #deps: FastPathDependencies

  constructor(deps: FastPathDependencies) {
    this.#deps = deps
  }

  /**
   * Tries to answer the request with a single SQL statement, and resolves the request if that works. Returns
   * undefined if the operation has no fast path.
   */
  try(request: RowRequest, key: RowKey): Promise<void> | undefined {
    const { cache, clock } = this.#deps
    const row = cache.get(key.id, clock.now())
    if (row === undefined) {
      const dryRunResult = dryRun(request, key, FREE)
      return dryRunResult !== undefined && isPlainGrant(dryRunResult)
        ? this.#acquireFreeLock(dryRunResult)
        : undefined
    }
    if (row.state.value === undefined || row.expiresAtMs === Infinity) return undefined
    // Assume that the lease has not expired. `dryRun` simulates the operation with the clock at 0, so any
    // positive expiry time will do. The SQL statement later checks the real expiry.
    const dryRunResult = dryRun(request, key, { ...row.state, expiresAtMs: Number.MIN_VALUE })
    if (dryRunResult === undefined) return undefined
    if (dryRunResult.columns.untilMs === 0) return this.#release(dryRunResult, row)
    const isRenewed =
      request.isRenewal && request.mustWrite(dryRunResult.reply) && dryRunResult.columns.doc === row.doc
    return isRenewed ? this.#renew(dryRunResult, row) : undefined
  }

  async #acquireFreeLock(dryRunResult: DryRun): Promise<void> {
    const { request, key, columns } = dryRunResult
    const version = newVersion()
    const row = {
      id: key.id,
      name: escapeName(key.name),
      version,
      leaseMs: columns.untilMs,
      doc: columns.doc,
    }
    if (await this.#deps.statements.write('take', row, new StatementTracker([request], 'both')))
      this.#cacheAndResolve(dryRunResult, version)
  }

  async #renew(dryRunResult: DryRun, cachedRow: CachedRow): Promise<void> {
    const { request, key, columns } = dryRunResult
    const row = { id: key.id, expected: cachedRow.version, version: newVersion(), leaseMs: columns.untilMs }
    if (await this.#deps.statements.write('renew', row, new StatementTracker([request], 'both')))
      this.#cacheAndResolve(dryRunResult, row.version, cachedRow.expiresAtMs)
  }

  async #release(
    { request, key: { id }, reply, columns, wakeUp }: DryRun,
    cachedRow: CachedRow,
  ): Promise<void> {
    const { statements, cache, clock, onWakeUp } = this.#deps
    cache.delete(id)
    const row = {
      id,
      expected: cachedRow.version,
      version: newVersion(),
      goneMs: columns.goneMs,
      doc: columns.doc,
      notifications: wakeUp !== undefined && statements.notifies ? [toNotification(wakeUp)] : [],
      durable: cachedRow.expiresAtMs > clock.now() + MAX_ASYNC_RELEASE_MS,
    }
    if (!(await statements.write('release', row, new StatementTracker([request], 'both')))) return
    if (wakeUp !== undefined) onWakeUp(wakeUp)
    request.resolve(reply)
  }

  #cacheAndResolve(
    { request, key, reply, state, columns }: DryRun,
    version: number,
    minExpiresAtMs = -Infinity,
  ): void {
    const { cache, clock } = this.#deps
    const nowMs = clock.now()
    const expiresAtMs = Math.max(minExpiresAtMs, nowMs + columns.untilMs)
    cache.set(key.id, { version, doc: columns.doc, state, expiresAtMs, cachedUntilMs: expiresAtMs }, nowMs)
    request.resolve(reply)
  }
}

function dryRun(request: RowRequest, key: RowKey, presumedState: KeyState): DryRun | undefined {
  if (!hasNoTimestamps(presumedState)) return undefined
  const store = new SnapshotStore(0, new Map<string, KeyState>().set(key.name, presumedState))
  const reply = request.run(store)
  const change = store.changeOf(key.name)
  if (change === undefined || !hasNoTimestamps(change.after)) return undefined
  return { request, key, reply, state: change.after, columns: encode(change.after), wakeUp: change.wakeUp }
}

/**
 * Whether the simulated operation simply grants a lease. Results that store something permanent, such as a
 * fencing token, or that wake a waiter, cannot use the fast path.
 */
function isPlainGrant({ columns, wakeUp }: DryRun): boolean {
  return columns.untilMs > 0 && columns.goneMs < FOREVER_MS && wakeUp === undefined
}

function hasNoTimestamps({
  tombstones,
  holds,
  fair,
  requests,
  round,
  permits,
  reservation,
}: KeyState): boolean {
  const entryCount = tombstones.size + (holds?.size ?? 0) + (permits?.size ?? 0)
  return entryCount === 0 && (fair ?? round ?? reservation) === undefined && requests?.empty !== false
}
