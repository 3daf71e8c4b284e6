import type { LostEvent, ReleaseEvent } from '../diagnostics.js'

/** How a hold ended; a loss has a reason. */
export interface End {
  readonly outcome: 'released' | 'lost' | 'unknown'
  readonly reason?: string
}

const RELEASED: End = { outcome: 'released' }

const ENDS: Readonly<Record<ReleaseEvent['outcome'], End>> = {
  released: RELEASED,
  'still-held': RELEASED,
  // Bare permits have no lease that could be lost.
  gone: RELEASED,
  expired: { outcome: 'lost', reason: 'expired' },
  stolen: { outcome: 'lost', reason: 'stolen' },
  unknown: { outcome: 'unknown' },
}

/** Classifies a hold's last event. Some losses are only discovered on release. */
export function endOfHold(event: LostEvent | ReleaseEvent): End {
  return 'reason' in event ? { outcome: 'lost', reason: event.reason } : ENDS[event.outcome]
}
