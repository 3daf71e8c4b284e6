import type { KeySnapshot } from '../engine/operations.js'
import type { WatchEvent } from './change.js'

/** A look, and when the key would end by what was seen. */
export interface Observation {
  readonly snapshot: KeySnapshot
  /** The earliest and the latest monotonic time at which its time may be over; `Infinity` without an end. */
  readonly earliestExpiryMs: number
  readonly latestExpiryMs: number
}

/** What was heard of a key since the last look. */
export interface NotificationSummary {
  /** The last word of its end. */
  readonly gone: 'delete' | 'expire' | undefined
  /** The value was written. */
  readonly written: boolean
}

/** One thing that happened to a key. */
export interface Difference {
  readonly event: WatchEvent
  readonly created: boolean
  /** What is there now; of what is gone, what was there. */
  readonly snapshot: KeySnapshot
}

/** No key. */
export const ABSENT: KeySnapshot = { type: undefined, fingerprint: '', exact: true, ttlMs: -2 }
/** Nothing was heard. */
export const NO_NOTIFICATIONS: NotificationSummary = { gone: undefined, written: false }

const REMOVAL_EVENTS: Readonly<Record<string, 'delete' | 'expire'>> = {
  expired: 'expire',
  del: 'delete',
  evicted: 'delete',
  rename_from: 'delete',
  move_from: 'delete',
}
/** They are told of the key, but leave the value as it is. */
const NON_WRITE_EVENTS = /^(expire|persist|new|keymiss|keyhit|xgroup.*)$/
/** The clocks of both sides run a little apart. */
const CLOCK_TOLERANCE_MS = 2

/** What is known after one more word of the server. */
export function addNotification(before: NotificationSummary, event: string): NotificationSummary {
  const gone = REMOVAL_EVENTS[event]
  if (gone !== undefined) return { gone, written: before.written }
  return NON_WRITE_EVENTS.test(event) ? before : { ...before, written: true }
}

/**
 * What happened between two looks. The looks decide; what was heard tells an end by time from a removal, and
 * that a key ended although it is there again.
 */
export function differences(
  before: Observation,
  {
    snapshot,
    notified,
    receivedAtMs,
  }: {
    readonly snapshot: KeySnapshot
    readonly notified: NotificationSummary
    readonly receivedAtMs: number
  },
): readonly Difference[] {
  const previous = before.snapshot
  const exists = snapshot.type !== undefined
  if (previous.type === undefined) {
    if (exists) return [{ event: 'change', created: true, snapshot }]
    return notified.gone !== undefined && notified.written
      ? [{ event: notified.gone, created: false, snapshot: previous }]
      : []
  }
  const gone =
    notified.gone ?? (before.earliestExpiryMs <= receivedAtMs + CLOCK_TOLERANCE_MS ? 'expire' : 'delete')
  if (!exists) return [{ event: gone, created: false, snapshot: previous }]
  if (notified.gone !== undefined)
    return [
      { event: notified.gone, created: false, snapshot: previous },
      { event: 'change', created: true, snapshot },
    ]
  return valuesDiffer(previous, snapshot) || (notified.written && !snapshot.exact)
    ? [{ event: 'change', created: false, snapshot }]
    : []
}

function valuesDiffer(previous: KeySnapshot, current: KeySnapshot): boolean {
  return (
    previous.type !== current.type ||
    previous.exact !== current.exact ||
    previous.fingerprint !== current.fingerprint
  )
}

/** A look that was asked for and answered at these times. */
export function toObservation(snapshot: KeySnapshot, sentAtMs: number, receivedAtMs: number): Observation {
  if (snapshot.ttlMs < 0) return { snapshot, earliestExpiryMs: Infinity, latestExpiryMs: Infinity }
  return {
    snapshot,
    earliestExpiryMs: sentAtMs + snapshot.ttlMs,
    latestExpiryMs: receivedAtMs + snapshot.ttlMs,
  }
}
