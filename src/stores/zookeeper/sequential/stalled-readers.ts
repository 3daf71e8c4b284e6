import type { Clock } from '../../../util/clock.js'
import {
  firstEntry,
  isSequenceOverflowed,
  holdersAndWaiters,
  HolderStallTimer,
} from '../../../engine/model/sequence-queue.js'
import type { LocalQueueEntry } from './local-entry.js'
import type { QueueSnapshot, QueueNode } from './adapter.js'

/** The minimum time that a reader waits behind a writer before it may overtake the writer and join an active reader. */
export const MIN_OVERTAKE_WAIT_MS = 5_000

/**
 * The decision whether a queued reader may overtake the waiting writers. If it may, `beside` is the node of
 * the active reader with which it shares the lock. If not, it checks again after `recheckAfterMs`.
 */
export type OvertakeDecision = { readonly beside: QueueNode } | { readonly recheckAfterMs: number }

/**
 * Decides when a queued reader may overtake waiting writers and share the lock with a reader in another
 * process. This breaks a possible deadlock: the active reader waits for the queued reader, which waits for
 * the writer, which waits for the active reader. Overtaking is allowed once the active readers have held the
 * lock for some time without any release.
 */
export class ReaderOvertakePolicy {
  readonly #clock: Clock
  readonly #stallTimers = new WeakMap<LocalQueueEntry, HolderStallTimer>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Decides whether a reader that is queued behind a writer overtakes it now. */
  async check(entry: LocalQueueEntry, { nodes }: QueueSnapshot): Promise<OvertakeDecision> {
    const { holding: holderNodes, waiting: waiterNodes } = holdersAndWaiters(nodes)
    const [beside] = holderNodes
    const firstWaitingWriter = firstEntry(waiterNodes)
    const allHoldersAreReaders = holderNodes.every(({ kind }) => kind === 'read')
    if (
      beside === undefined ||
      firstWaitingWriter === undefined ||
      !allHoldersAreReaders ||
      nodes.some(hasExhaustedSequence)
    ) {
      this.#stallTimers.delete(entry)
      return { recheckAfterMs: Infinity }
    }
    const stallTimer = this.#stallTimers.get(entry) ?? new HolderStallTimer()
    this.#stallTimers.set(entry, stallTimer)
    const stalledMs = stallTimer.observe(holderNodes, this.#clock.now())
    const requiredWaitMs =
      stalledMs < MIN_OVERTAKE_WAIT_MS
        ? MIN_OVERTAKE_WAIT_MS
        : await computeRequiredStallMs(entry, holderNodes, firstWaitingWriter)
    if (stalledMs < requiredWaitMs) return { recheckAfterMs: requiredWaitMs - stalledMs }
    entry.setOvertookAfter(stalledMs)
    return { beside }
  }
}

function hasExhaustedSequence({ sequence }: QueueNode): boolean {
  return isSequenceOverflowed(sequence)
}

/**
 * Returns how long the readers that hold the lock must go without a release before a queued reader may
 * overtake the waiting writer. The delay is twice the time between the writer's arrival and the arrival of
 * the newest of those readers. It grows so that overlapping readers cannot starve the writer.
 */
async function computeRequiredStallMs(
  { session }: LocalQueueEntry,
  readers: readonly QueueNode[],
  writer: QueueNode,
): Promise<number> {
  const [writerQueuedAtMs, ...readersCreatedAtMs] = await Promise.all(
    [writer, ...readers].map((node) => session.readCreationTime(node)),
  )
  // If the writer or a reader has left the queue since it was listed, there is no deadlock. Do not overtake.
  if (writerQueuedAtMs === undefined || readersCreatedAtMs.includes(undefined)) return Infinity
  return Math.max(
    MIN_OVERTAKE_WAIT_MS,
    ...readersCreatedAtMs.map((createdAtMs = 0) => 2 * (createdAtMs - writerQueuedAtMs)),
  )
}
