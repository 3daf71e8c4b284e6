import type { Clock } from '../../../util/clock.js'
import { noteProof, noteSending, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import { firstOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { LocalEntry } from './local-entry.js'
import type { LocalEntries } from './local-entries.js'
import type { WakeUps } from './wake-ups.js'
import type { QueueSnapshot, SessionAdapter, QueueNode } from './adapter.js'
import type { SessionManager } from './session-manager.js'

/** When a holder's time is over is known to its own process only, and it lasts as long as that lives. */
export const UNKNOWN_TTL_MS = -1

/** What the operations on lines work with. */
export interface QueueDependencies {
  readonly clock: Clock
  readonly sessions: SessionManager
  readonly entries: LocalEntries
  readonly wakeUps: WakeUps
}

/** How long an owner still has its place. */
export function remainingMs({ expiresAtMs }: Pick<LocalEntry, 'expiresAtMs'>, nowMs: number): number {
  return expiresAtMs === Infinity ? UNKNOWN_TTL_MS : Math.max(0, Math.ceil(expiresAtMs - nowMs))
}

/** Whether something else is under the name: a line belongs to the kind of its first place. */
export function isWrongType({ nodes, hasUnrelatedData }: QueueSnapshot, kind: PlaceKind): boolean {
  const first = firstOf(nodes)
  return hasUnrelatedData || (first !== undefined && (first.kind === 'lock') !== (kind === 'lock'))
}

/** What a renewal has shown. */
interface RenewalConfirmation {
  readonly sentAtMs: number
  readonly confirmedAtMs: number
  readonly missing: ReadonlySet<QueueNode>
}

/** Makes sure by one write that these places are there, and that the session lives for long enough to count on it. */
export async function confirmRenewal(
  session: SessionAdapter,
  nodes: readonly QueueNode[],
  { delivery, clock }: { readonly delivery: Delivery; readonly clock: Clock },
): Promise<RenewalConfirmation> {
  const sentAtMs = noteSending(delivery, clock.now())
  const { confirmedAtMs, missing } = await session.confirmNodes(nodes)
  // Nobody can tell a wall clock that was set forward from a sleep. The next writes prove more, unless the session is over.
  if (missing.size < nodes.length && sentAtMs - confirmedAtMs > session.validityMs / 2)
    throw new EngineError('No server has confirmed the session for too long', {
      kind: 'unavailable',
      outcome: 'not-applied',
    })
  noteProof(delivery, confirmedAtMs)
  return { sentAtMs, confirmedAtMs, missing }
}
