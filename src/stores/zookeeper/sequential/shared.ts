import type { Clock } from '../../../util/clock.js'
import { recordConfirmingSend, recordSend, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import { firstEntry, type QueueEntryKind } from '../../../engine/model/sequence-queue.js'
import type { LocalEntry } from './local-entry.js'
import type { LocalEntries } from './local-entries.js'
import type { WakeUps } from './wake-ups.js'
import type { QueueSnapshot, SessionAdapter, QueueNode } from './adapter.js'
import type { SessionManager } from './session-manager.js'

/** The TTL reported for a lock whose expiry is unknown. Only the holder's process knows its lease time. */
export const UNKNOWN_TTL_MS = -1

/** The collaborators shared by the lock, permit and counter implementations. */
export interface QueueDependencies {
  readonly clock: Clock
  readonly sessions: SessionManager
  readonly entries: LocalEntries
  readonly wakeUps: WakeUps
}

/** Returns the time until a hold expires, or {@link UNKNOWN_TTL_MS} if it has no known expiry. */
export function remainingMs({ expiresAtMs }: Pick<LocalEntry, 'expiresAtMs'>, nowMs: number): number {
  return expiresAtMs === Infinity ? UNKNOWN_TTL_MS : Math.max(0, Math.ceil(expiresAtMs - nowMs))
}

/**
 * Whether the name is in use by something other than this kind of lock. The first node determines a queue's
 * type.
 */
export function isWrongType({ nodes, hasUnrelatedData }: QueueSnapshot, kind: QueueEntryKind): boolean {
  const firstNode = firstEntry(nodes)
  return hasUnrelatedData || (firstNode !== undefined && (firstNode.kind === 'lock') !== (kind === 'lock'))
}

/** The timing of a renewal, and the nodes that it found missing. */
interface RenewalConfirmation {
  readonly sentAtMs: number
  readonly confirmedAtMs: number
  readonly missing: ReadonlySet<QueueNode>
}

/**
 * Verifies in one transaction that the nodes still exist, in order to renew their leases.
 *
 * @throws EngineError if the session is then guaranteed to live for less than half of `session.validityMs`
 */
export async function confirmRenewal(
  session: SessionAdapter,
  nodes: readonly QueueNode[],
  { delivery, clock }: { readonly delivery: Delivery; readonly clock: Clock },
): Promise<RenewalConfirmation> {
  const sentAtMs = recordSend(delivery, clock.now())
  const { confirmedAtMs, missing } = await session.confirmNodes(nodes)
  // Fail if the write guarantees the session for only a short time. This can happen when the wall clock jumps
  // forward, which looks like a system sleep. The error is retryable, because a later write on a live session
  // gives the full guarantee again.
  if (missing.size < nodes.length && sentAtMs - confirmedAtMs > session.validityMs / 2)
    throw new EngineError('ZooKeeper has not confirmed the session recently enough to renew the lease', {
      kind: 'unavailable',
      outcome: 'not-applied',
    })
  recordConfirmingSend(delivery, confirmedAtMs)
  return { sentAtMs, confirmedAtMs, missing }
}
