/**
 * The holders of a semaphore or read lock do not exclude each other, but their compare-and-sets do. So once writes compete
 * on PostgreSQL, they come and go by an exchange: one statement that waits for the row and edits whatever it finds. It
 * returns the row as it was, and the model computes the replies from that. An exchange:
 *
 * - admits nobody beyond the limit or beside a writer. It decides on the locked row, and moves a semaphore's counter by one
 *   for each permit that it adds or removes. It also replaces the version, so a compare-and-set that was decided earlier fails.
 * - may be repeated or arrive late. It removes only leases that are held, and adds none that is held or has a tombstone.
 * - never ends another holder's lease, and starts a lease after its caller has started to count.
 *
 * Whatever it leaves undone takes the usual path.
 */
import type { RowId, RowsSnapshot } from '../dialects/dialect.ts'
import { newVersion } from '../dialects/names.ts'
import type { Exchange, ExchangeResult } from '../dialects/postgres-exchange.ts'
import { applyRequestsInMemory, type Decision } from './decision.ts'
import { MAX_SHARED_LEASE_MS, type FastPathDependencies } from './fast-paths.ts'
import type { RowKey, RowRequest } from './request.ts'
import { RowCache, type CachedRow } from './row-cache.ts'
import type { RequestGroup, RowQueues } from './row-queues.ts'
import { StatementTracker } from './send-tracker.ts'
import { toNotification } from './snapshot-store.ts'

interface ExchangeDependencies extends FastPathDependencies {
  readonly connections: number
  readonly queues: RowQueues
}

type Holders = Pick<Exchange, 'family' | 'returned' | 'wanted'>

/** One request's part in an exchange. */
interface Part extends Pick<Exchange, 'family'> {
  readonly ids: readonly string[]
  /** Absent for a release. */
  readonly lease?: Pick<Holders['wanted'][number], 'leaseMs' | 'total'>
}

/** How long exchanges are used after a conflict. Quiet names are better off without, because they share statements. */
const BUSY_MS = 10_000
/** A timeout counts as repeated if it comes this soon after the last one, or after the pause that followed it. */
const REPEAT_WINDOW_MS = 2_000
/** An announced release may have to queue behind another write first. */
const TAKE_BACK_MS = 1_000
/** A longer line of exchanges would take more round trips than a read and a write, which many names can share. */
const MAX_EXCHANGES_PER_CONNECTION = 2

/** Serves the acquires and releases of permit semaphores and read locks that other processes are writing too. */
export class Exchanges {
  readonly #deps: ExchangeDependencies
  readonly #conflicts = new RowCache<Pick<CachedRow, 'cachedUntilMs'>>()
  /** The rows on which an exchange has recently timed out. */
  readonly #timeouts = new RowCache<{ readonly pausedUntilMs: number; readonly cachedUntilMs: number }>()
  /** The rows whose next release waits for the acquire that follows it. */
  readonly #takeBacks = new RowCache<Pick<CachedRow, 'cachedUntilMs'>>()
  readonly #maxExchanges: number
  #exchangeCount = 0

  constructor(deps: ExchangeDependencies) {
    this.#deps = deps
    this.#maxExchanges = MAX_EXCHANGES_PER_CONNECTION * deps.connections
  }

  /** Records that another process has changed the rows between our read and our write, or that local requests compete. */
  recordConflict(rows: readonly RowKey[]): void {
    const { table, clock } = this.#deps
    if (table.dialectName === 'sqlite') return
    for (const { id } of rows) this.#conflicts.set(id, { cachedUntilMs: clock.now() + BUSY_MS }, clock.now())
  }

  /** Only such releases may be silent. A waiter that heard of none would never notice that it is being overtaken. */
  expectTakeBack(id: RowId): void {
    const nowMs = this.#deps.clock.now()
    this.#takeBacks.set(id, { cachedUntilMs: nowMs + TAKE_BACK_MS }, nowMs)
  }

  isBusy(id: RowId): boolean {
    const nowMs = this.#deps.clock.now()
    const pausedUntilMs = this.#timeouts.get(id, nowMs)?.pausedUntilMs ?? nowMs
    return this.#conflicts.get(id, nowMs) !== undefined && pausedUntilMs <= nowMs
  }

  /**
   * Sends an exchange and resolves the requests that it decides. If it wrote nothing, resolves to the rows that it
   * found. Returns undefined if the group is not one for an exchange, or too many are under way.
   */
  try(group: RequestGroup): Promise<RowsSnapshot | undefined> | undefined {
    const [key] = group.rows
    if (this.#deps.table.dialectName !== 'postgres') return undefined
    if (key === undefined || !this.isBusy(key.id) || this.#exchangeCount >= this.#maxExchanges)
      return undefined
    if (holdersToExchange(group.pending()) === undefined) return undefined
    this.#exchangeCount += 1
    return this.#exchange(key, group).finally(() => {
      this.#exchangeCount -= 1
    })
  }

  async #exchange(key: RowKey, group: RequestGroup): Promise<RowsSnapshot | undefined> {
    const { table, clock, statements, cache, queues } = this.#deps
    const returnsPermits = group.pending().some(({ operation }) => operation.op === 'permits.release')
    // A take-back is announced later in the tick of its release.
    if (returnsPermits) await table.beforeBatch(false)
    const isTakeBack = returnsPermits && this.#takeBacks.get(key.id, clock.now()) !== undefined
    if (isTakeBack) {
      this.#takeBacks.delete(key.id)
      queues.admitQueued(group, 0)
    }
    const requests = group.pending()
    const holders = holdersToExchange(requests)
    if (holders === undefined) return undefined
    const { id, name } = key
    const notifications =
      holders.returned.length > 0 && statements.notifies
        ? [toNotification({ topic: { family: holders.family, name }, wake: { hint: 'one' } })]
        : []
    const tracker = new StatementTracker(requests, 'both')
    const result = await statements.exchange(
      { id, version: newVersion(), notifications, isTakeBack, ...holders },
      tracker,
    )
    // The usual path can wait for a row that stays locked without delaying other names.
    if (result === undefined && !tracker.wasDropped) this.#recordTimeout(id)
    if (result === undefined || result.changed.size === 0) {
      tracker.recordNoWrite()
      return result?.found
    }
    cache.delete(id)
    this.#resolve(key, requests, result)
    return undefined
  }

  /**
   * One timeout may be a slow commit, so the next conflict brings exchanges back. Repeated timeouts pause them, because
   * the server logs each as an error, with the whole statement.
   */
  #recordTimeout(id: RowId): void {
    const nowMs = this.#deps.clock.now()
    const pausedUntilMs = this.#timeouts.get(id, nowMs) === undefined ? nowMs : nowMs + BUSY_MS
    this.#conflicts.delete(id)
    this.#timeouts.set(id, { pausedUntilMs, cachedUntilMs: pausedUntilMs + REPEAT_WINDOW_MS }, nowMs)
  }

  /** Runs the model in the statement's order: releases, grants, and then the rest, as far as they need no write. */
  #resolve(key: RowKey, requests: readonly RowRequest[], { found, changed }: ExchangeResult): void {
    const isApplied = (request: RowRequest): boolean =>
      partOf(request)?.ids.every((id) => changed.has(id)) === true
    const { releases = [], acquires = [] } = Object.groupBy(requests, (request) =>
      partOf(request)?.lease === undefined ? 'releases' : 'acquires',
    )
    const rest = acquires.filter((request) => !isApplied(request))
    for (const { tracker } of rest) tracker.recordNoWrite()
    const ordered = [...releases, ...acquires.filter(isApplied), ...rest]
    const { results } = applyRequestsInMemory([key], ordered, { ...found, processes: undefined })
    for (const { request, reply, writes, wakeUps } of results) {
      if (writes && !isApplied(request)) return
      wakeUps.forEach(this.#deps.onWakeUp)
      request.resolve(reply)
    }
  }
}

/** Whether several requests of this process have met at a full semaphore. Each would wait for the others' two round trips. */
export function isQueueForPermits({ results }: Decision): boolean {
  return (
    results.length > 1 &&
    results.some(
      ({ reply }) => ('left' in reply && reply.left === 0) || ('available' in reply && reply.available === 0),
    )
  )
}

/** Returns undefined unless all requests are ordinary acquires and releases, of one family and of different holders. */
export function holdersToExchange(requests: readonly RowRequest[]): Holders | undefined {
  const family = requests[0] && partOf(requests[0])?.family
  const returned: string[] = []
  const wanted: Holders['wanted'][number][] = []
  for (const request of requests) {
    const part = partOf(request)
    if (part === undefined || part.family !== family) return undefined
    const { ids, lease } = part
    const needs = family === 'semaphore' ? wanted.length + ids.length : 0
    if (lease === undefined) returned.push(...ids)
    else wanted.push(...ids.map((id) => ({ id, needs, waitedMs: request.waitedMs, ...lease })))
  }
  const { size } = new Set([...returned, ...wanted.map(({ id }) => id)])
  return family && size === returned.length + wanted.length ? { family, returned, wanted } : undefined
}

/** Returns undefined for a request that needs more than an entry added or removed: a re-entry, an undo or a `minHold`. */
function partOf({ operation }: RowRequest): Part | undefined {
  switch (operation.op) {
    case 'permits.acquire': {
      const { owner, leaseMs, total } = operation
      return { family: 'semaphore', ids: owner.split(','), lease: { leaseMs, total } }
    }
    case 'permits.release':
      return operation.tombstoneMs === 0
        ? { family: 'semaphore', ids: operation.owner.split(',') }
        : undefined
    case 'read.acquire': {
      const { owner, count, leaseMs } = operation
      const lease = { leaseMs, total: undefined }
      return count === 1 && leaseMs <= MAX_SHARED_LEASE_MS
        ? { family: 'read-write', ids: [owner], lease }
        : undefined
    }
    case 'read.release':
      return operation.tombstoneMs + operation.keepMs === 0
        ? { family: 'read-write', ids: [operation.owner] }
        : undefined
    default:
      return undefined
  }
}
