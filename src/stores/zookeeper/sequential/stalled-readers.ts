import type { Clock } from '../../../util/clock.js'
import { firstOf, isExhausted, sharesOf, Stall } from '../../../engine/model/sequence-queue.js'
import type { LocalEntry } from './local-entry.js'
import type { QueueSnapshot, QueueNode } from './adapter.js'

/** The shortest time that a reader waits behind a writer before it joins an active reader, which may depend on it. */
export const MIN_OVERTAKE_WAIT_MS = 5_000

/** An active reader to join now, or the time until the next check. */
export type OvertakeDecision = { readonly beside: QueueNode } | { readonly recheckAfterMs: number }

/**
 * Decides when a reader passes waiting writers to join a reader of another process. That reader may be waiting
 * for this one, while the writer waits for both. So the queue gives way if no active reader leaves.
 */
export class StalledReaders {
  readonly #clock: Clock
  readonly #stalls = new WeakMap<LocalEntry, Stall>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Checks the queue for a reader that waits behind a writer. */
  async check(entry: LocalEntry, { nodes }: QueueSnapshot): Promise<OvertakeDecision> {
    const { holding, waiting } = sharesOf(nodes)
    const [beside] = holding
    const writer = firstOf(waiting)
    const onlyReaders = holding.every(({ kind }) => kind === 'read')
    if (beside === undefined || writer === undefined || !onlyReaders || nodes.some(hasNoOrder)) {
      this.#stalls.delete(entry)
      return { recheckAfterMs: Infinity }
    }
    const stall = this.#stalls.get(entry) ?? new Stall()
    this.#stalls.set(entry, stall)
    const stalledMs = stall.observe(holding, this.#clock.now())
    const requiredWaitMs =
      stalledMs < MIN_OVERTAKE_WAIT_MS ? MIN_OVERTAKE_WAIT_MS : await requiredStallMs(entry, holding, writer)
    if (stalledMs < requiredWaitMs) return { recheckAfterMs: requiredWaitMs - stalledMs }
    entry.setOvertookAfter(stalledMs)
    return { beside }
  }
}

function hasNoOrder({ number }: QueueNode): boolean {
  return isExhausted(number)
}

/**
 * Twice as long as the writer had waited when it was last passed. With a fixed time, longer reads would always
 * overlap and the writer would starve.
 */
async function requiredStallMs(
  { session }: LocalEntry,
  readers: readonly QueueNode[],
  writer: QueueNode,
): Promise<number> {
  const [queuedAtMs, ...readersCreatedAtMs] = await Promise.all(
    [writer, ...readers].map((node) => session.readCreationTime(node)),
  )
  // If one of these nodes has been deleted meanwhile, the queue is moving.
  if (queuedAtMs === undefined || readersCreatedAtMs.includes(undefined)) return Infinity
  return Math.max(
    MIN_OVERTAKE_WAIT_MS,
    ...readersCreatedAtMs.map((createdAtMs = 0) => 2 * (createdAtMs - queuedAtMs)),
  )
}
