import type { Clock, Timer } from '../../../util/clock.js'
import { abandonedError } from '../../../engine/engine.js'
import type { RowId } from '../dialects/dialect.js'
import { Contention } from './contention.js'
import type { RowRequest, RowKey } from './request.js'

/**
 * The maximum number of requests in a group. Each takes time in proportion to the row's size, so this limit bounds how
 * long a group blocks the event loop.
 */
const MAX_GROUP_SIZE = 1_000

/** A group of requests for the same rows. The whole group is served with one read and one write. */
export class RequestGroup {
  readonly rows: readonly RowKey[]
  #requests: RowRequest[]
  #contention: Contention | undefined

  constructor(rows: readonly RowKey[], requests: RowRequest[]) {
    this.rows = rows
    this.#requests = requests
  }

  get size(): number {
    return this.#requests.length
  }

  get contention(): Contention {
    return (this.#contention ??= new Contention())
  }

  /** Whether an earlier attempt to write this group's changes has failed. */
  get isRetry(): boolean {
    return this.#contention !== undefined && this.#contention.conflicts > 0
  }

  add(request: RowRequest): void {
    this.#requests.push(request)
  }

  /** Prepends the requests of a paused group, and takes over its contention state. */
  resume(pausedGroup: RequestGroup): void {
    this.#requests = [...pausedGroup.#requests, ...this.#requests]
    this.#contention = pausedGroup.#contention
  }

  /** Rejects the requests that were abandoned, and returns those that still need a reply. */
  pending(): readonly RowRequest[] {
    for (const request of this.#requests)
      if (request.tracker.abandoned && !request.settled) request.reject(abandonedError())
    this.#requests = this.#requests.filter(({ settled }) => !settled)
    return this.#requests
  }
}

/**
 * Processes a group. If its rows are locked and requests remain, resolves to the delay in ms before a retry. Never
 * rejects.
 */
export type ServeGroup = (group: RequestGroup) => Promise<number | undefined>

/**
 * A FIFO queue for each row. Only one group works on a row at a time, because statements on different connections would
 * overtake each other. Requests that arrive meanwhile form the next group. A request for several rows is its own group.
 *
 * A group whose row is locked leaves the queue while it pauses, so that it does not block other groups that need one of
 * its rows.
 */
export class RowQueues {
  readonly #clock: Clock
  readonly #serve: ServeGroup
  readonly #queues = new Map<RowId, RequestGroup[]>()
  readonly #runningGroups = new Set<RequestGroup>()
  /**
   * The groups that are waiting to retry a locked row, by row id. If new requests for that row arrive first,
   * the paused requests are put in front of them, so that the order is preserved.
   */
  readonly #pausedGroups = new Map<RowId, { readonly group: RequestGroup; readonly timer: Timer }>()

  constructor(clock: Clock, serve: ServeGroup) {
    this.#clock = clock
    this.#serve = serve
  }

  add(request: RowRequest): void {
    const id = singleRowIdOf(request)
    const lastGroup = id === undefined ? undefined : this.#queues.get(id)?.at(-1)
    if (
      lastGroup?.rows.length === 1 &&
      lastGroup.size < MAX_GROUP_SIZE &&
      !this.#runningGroups.has(lastGroup)
    )
      lastGroup.add(request)
    else this.#enqueue(new RequestGroup(request.rows, [request]))
  }

  #enqueue(group: RequestGroup): void {
    for (const { id } of group.rows) {
      const queue = this.#queues.get(id)
      if (queue === undefined) this.#queues.set(id, [group])
      else queue.push(group)
    }
    this.#startIfFirst(group)
  }

  #startIfFirst(group: RequestGroup): void {
    if (this.#runningGroups.has(group) || group.rows.some(({ id }) => this.#queues.get(id)?.[0] !== group))
      return
    this.#runningGroups.add(group)
    const id = singleRowIdOf(group)
    const pausedEntry = id === undefined ? undefined : this.#pausedGroups.get(id)
    if (id !== undefined && pausedEntry !== undefined) {
      pausedEntry.timer.cancel()
      this.#pausedGroups.delete(id)
      group.resume(pausedEntry.group)
    }
    void this.#serve(group).then((pauseMs) => {
      if (pauseMs !== undefined) this.#pause(group, pauseMs)
      this.#dequeue(group)
    })
  }

  #dequeue(group: RequestGroup): void {
    this.#runningGroups.delete(group)
    for (const { id } of group.rows) {
      const queue = this.#queues.get(id)
      queue?.shift()
      const nextGroup = queue?.[0]
      if (nextGroup === undefined) this.#queues.delete(id)
      else this.#startIfFirst(nextGroup)
    }
  }

  #pause(group: RequestGroup, pauseMs: number): void {
    const id = singleRowIdOf(group)
    const retry = (): void => {
      this.#enqueue(id === undefined ? group : new RequestGroup(group.rows, []))
    }
    const timer = this.#clock.setTimer(retry, pauseMs, false)
    if (id !== undefined) this.#pausedGroups.set(id, { group, timer })
  }
}

function singleRowIdOf({ rows }: { readonly rows: readonly RowKey[] }): RowId | undefined {
  return rows.length === 1 ? rows[0]?.id : undefined
}
