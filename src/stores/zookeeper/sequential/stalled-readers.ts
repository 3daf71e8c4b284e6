import type { Clock } from '../../../util/clock.js'
import {
  firstEntry,
  isExhausted,
  holdersAndWaiters,
  HolderStallTimer,
} from '../../../engine/model/sequence-queue.js'
import type { LocalEntry } from './local-entry.js'
import type { QueueSnapshot, QueueNode } from './adapter.js'

/** The shortest time that a reader waits behind a writer before it joins an active reader, which may depend on it. */
export const MIN_OVERTAKE_WAIT_MS = 5_000

/** An active reader to join now, or the time until the next check. */
export type OvertakeDecision = { readonly beside: QueueNode } | { readonly recheckAfterMs: number }

/**
 * Decides when a reader overtakes waiting writers to join a reader in another process. That reader may be
 * waiting for this one, while the writer waits for both. To break the deadlock, overtaking is allowed once no
 * active reader has released for some time.
 */
export class StalledReaders {
  readonly #clock: Clock
  readonly #stalls = new WeakMap<LocalEntry, HolderStallTimer>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Decides whether a reader that is queued behind a writer overtakes it now. */
  async check(entry: LocalEntry, { nodes }: QueueSnapshot): Promise<OvertakeDecision> {
    const { holding, waiting } = holdersAndWaiters(nodes)
    const [beside] = holding
    const writer = firstEntry(waiting)
    const onlyReaders = holding.every(({ kind }) => kind === 'read')
    if (beside === undefined || writer === undefined || !onlyReaders || nodes.some(hasNoOrder)) {
      this.#stalls.delete(entry)
      return { recheckAfterMs: Infinity }
    }
    const stall = this.#stalls.get(entry) ?? new HolderStallTimer()
    this.#stalls.set(entry, stall)
    const stalledMs = stall.observe(holding, this.#clock.now())
    const requiredWaitMs =
      stalledMs < MIN_OVERTAKE_WAIT_MS ? MIN_OVERTAKE_WAIT_MS : await requiredStallMs(entry, holding, writer)
    if (stalledMs < requiredWaitMs) return { recheckAfterMs: requiredWaitMs - stalledMs }
    entry.setOvertookAfter(stalledMs)
    return { beside }
  }
}

function hasNoOrder({ sequence: number }: QueueNode): boolean {
  return isExhausted(number)
}

/**
 * Returns twice the time that the writer had waited when it was last overtaken. With a fixed time, longer
 * reads would always overlap and the writer would starve.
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
