import { holdBackLimitMs } from '../../../engine/model/reservation.ts'
import { firstEntry, isSequenceOverflowed, holdersAndWaiters } from '../../../engine/model/sequence-queue.ts'
import type { LocalQueueEntry } from './local-entry.ts'
import type { QueueSnapshot, QueueNode } from '../znodes/types.ts'

/** Longer than on other stores, because ZooKeeper's users expect arrival order. */
export const MIN_HOLD_BACK_MS = 5_000

/**
 * Whether a queued reader may overtake the waiting writers. If it may, `beside` is the node of the active
 * reader with which it shares the lock. If not, it checks again after `recheckAfterMs`.
 */
export type OvertakeDecision = { readonly beside: QueueNode } | { readonly recheckAfterMs: number }

/**
 * Applies [the limit on holding back others](../../../engine/model/reservation.ts) to a queue of nodes, where a
 * writer cannot give way and readers pass it instead. The hold-back counts from the grant of the oldest active
 * reader, so it does not depend on which writers come and go. All times are creation times on the server.
 */
export async function decideOvertake(
  { session, node, enqueuedAtMs }: Pick<LocalQueueEntry, 'session' | 'node' | 'enqueuedAtMs'>,
  { nodes }: QueueSnapshot,
  nowMs: number,
): Promise<OvertakeDecision> {
  const { holding, waiting } = holdersAndWaiters(nodes)
  const [beside] = holding
  const writer = firstEntry(waiting)
  if (node === undefined || beside === undefined || writer === undefined) return { recheckAfterMs: Infinity }
  if (
    holding.some(({ kind }) => kind !== 'read') ||
    nodes.some(({ sequence }) => isSequenceOverflowed(sequence))
  )
    return { recheckAfterMs: Infinity }
  // Readers that have overtaken share the sequence number of an older one.
  const candidates = holding.filter(({ sequence }) => sequence === beside.sequence)
  // A node that has gone counts as new, which only postpones the decision.
  const [ownMs, writerMs = -Infinity, ...readerTimes] = await Promise.all(
    [node, writer, ...candidates].map((each) => session.readCreationTime(each)),
  )
  const oldestMs = Math.min(...readerTimes.map((createdMs) => createdMs ?? Infinity))
  const heldMs = (ownMs ?? -Infinity) + (nowMs - enqueuedAtMs) - oldestMs
  const remainingMs = holdBackLimitMs(oldestMs - writerMs, MIN_HOLD_BACK_MS) - heldMs
  return remainingMs <= 0 ? { beside } : { recheckAfterMs: Math.min(remainingMs, MIN_HOLD_BACK_MS) }
}
