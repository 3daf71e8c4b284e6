import type { Clock } from '../../../util/clock.js'
import { noteProof, noteSending, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import { firstOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { Claim } from './local-entry.js'
import type { Claims } from './local-entries.js'
import type { Hints } from './wake-ups.js'
import type { Line, LineSession, StoredPlace } from './adapter.js'
import type { Sessions } from './session-manager.js'

/** When a holder's time is over is known to its own process only, and it lasts as long as that lives. */
export const UNKNOWN_MS = -1

/** What the operations on lines work with. */
export interface LineSetting {
  readonly clock: Clock
  readonly sessions: Sessions
  readonly claims: Claims
  readonly hints: Hints
}

/** How long an owner still has its place. */
export function restOf({ untilMs }: Pick<Claim, 'untilMs'>, nowMs: number): number {
  return untilMs === Infinity ? UNKNOWN_MS : Math.max(0, Math.ceil(untilMs - nowMs))
}

/** Whether something else is under the name: a line belongs to the kind of its first place. */
export function isForeign({ places, strange }: Line, kind: PlaceKind): boolean {
  const first = firstOf(places)
  return strange || (first !== undefined && (first.kind === 'lock') !== (kind === 'lock'))
}

/** What a renewal has shown. */
interface ProvenAgain {
  readonly sentAtMs: number
  readonly provenAtMs: number
  readonly gone: ReadonlySet<StoredPlace>
}

/** Makes sure by one write that these places are there, and that the session lives for long enough to count on it. */
export async function proveAgain(
  session: LineSession,
  places: readonly StoredPlace[],
  { delivery, clock }: { readonly delivery: Delivery; readonly clock: Clock },
): Promise<ProvenAgain> {
  const sentAtMs = noteSending(delivery, clock.now())
  const { provenAtMs, gone } = await session.prove(places)
  // Nobody can tell a wall clock that was set forward from a sleep. The next writes prove more, unless the session is over.
  if (gone.size < places.length && sentAtMs - provenAtMs > session.trustMs / 2)
    throw new EngineError('No server has confirmed the session for too long', {
      kind: 'unavailable',
      outcome: 'not-applied',
    })
  noteProof(delivery, provenAtMs)
  return { sentAtMs, provenAtMs, gone }
}
