import type { Clock } from '../../../util/clock.js'
import {
  firstEntry,
  isExhausted,
  holdersAndWaiters,
  HolderStallTimer,
} from '../../../engine/model/sequence-queue.js'
import type { LocalEntry } from './local-entry.js'
import type { QueueSnapshot, QueueNode } from './adapter.js'

/** The minimum time that a reader waits behind a writer before it may overtake the writer and join an active reader. */
export const MIN_OVERTAKE_WAIT_MS = 5_000

/**
 * Whether a queued reader overtakes the waiting writers. It either shares the lock with the active reader
 * `beside`, or checks again after `recheckAfterMs`.
 */
export type OvertakeDecision = { readonly beside: QueueNode } | { readonly recheckAfterMs: number }

/**
 * Decides when a reader overtakes waiting writers to join a reader in another process. The active reader may be waiting
 * for the queued reader, while the writer waits for both. To break the deadlock, overtaking is allowed once no active
 * reader has released for some time.
 */
export class StalledReaders {
  readonly #clock: Clock
  readonly #stallTimers = new WeakMap<LocalEntry, HolderStallTimer>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Decides whether a reader that is queued behind a writer overtakes it now. */
  async check(entry: LocalEntry, { nodes }: QueueSnapshot): Promise<OvertakeDecision> {
    const { holding: holderNodes, waiting: waiterNodes } = holdersAndWaiters(nodes)
    const [beside] = holderNodes
    const writer = firstEntry(waiterNodes)
    const onlyReaders = holderNodes.every(({ kind }) => kind === 'read')
    if (beside === undefined || writer === undefined || !onlyReaders || nodes.some(hasExhaustedSequence)) {
      this.#stallTimers.delete(entry)
      return { recheckAfterMs: Infinity }
    }
    const stallTimer = this.#stallTimers.get(entry) ?? new HolderStallTimer()
    this.#stallTimers.set(entry, stallTimer)
    const stalledMs = stallTimer.observe(holderNodes, this.#clock.now())
    const requiredWaitMs =
      stalledMs < MIN_OVERTAKE_WAIT_MS
        ? MIN_OVERTAKE_WAIT_MS
        : await computeRequiredStallMs(entry, holderNodes, writer)
    if (stalledMs < requiredWaitMs) return { recheckAfterMs: requiredWaitMs - stalledMs }
    entry.setOvertookAfter(stalledMs)
    return { beside }
  }
}

function hasExhaustedSequence({ sequence }: QueueNode): boolean {
  return isExhausted(sequence)
}

/**
 * Returns how long the active readers must go without a release before another reader may overtake the
 * writer. This is twice as long as the writer had waited when it was last overtaken. With a constant delay,
 * long reads could overlap forever and starve the writer.
 */
async function computeRequiredStallMs(
  { session }: LocalEntry,
  readers: readonly QueueNode[],
  writer: QueueNode,
): Promise<number> {
  const [writerQueuedAtMs, ...readersCreatedAtMs] = await Promise.all(
    [writer, ...readers].map((node) => session.readCreationTime(node)),
  )
  // If one of these nodes has been deleted meanwhile, the queue is making progress, so do not overtake.
  if (writerQueuedAtMs === undefined || readersCreatedAtMs.includes(undefined)) return Infinity
  return Math.max(
    MIN_OVERTAKE_WAIT_MS,
    ...readersCreatedAtMs.map((createdAtMs = 0) => 2 * (createdAtMs - writerQueuedAtMs)),
  )
}
