import type { KeySnapshot } from '../engine/operations.ts'
import type { WatchEvent } from './change.ts'

/** A snapshot of a key, with the time range in which the key is expected to expire. */
export interface Observation {
  readonly snapshot: KeySnapshot
  /** The bounds of the expiry time, on the monotonic clock. Both are `Infinity` if the key has no TTL. */
  readonly earliestExpiryMs: number
  readonly latestExpiryMs: number
}

/** Summarises the keyspace notifications received for a key since it was last read. */
export interface NotificationSummary {
  /** How the key was removed, according to the latest removal notification; undefined if none arrived. */
  readonly gone: 'delete' | 'expire' | undefined
  /** Whether a notification reported a write to the value. */
  readonly written: boolean
}

/** A change, deletion or expiry that was found by comparing two snapshots of a key. */
export interface Difference {
  readonly event: WatchEvent
  readonly created: boolean
  /** The current snapshot or, if the key was removed, the previous one. */
  readonly snapshot: KeySnapshot
}

/** The snapshot of a key that does not exist. */
export const ABSENT: KeySnapshot = { type: undefined, fingerprint: '', exact: true, ttlMs: -2 }
/** The summary for a key that has had no notifications. */
export const NO_NOTIFICATIONS: NotificationSummary = { gone: undefined, written: false }

const REMOVAL_EVENTS: Readonly<Record<string, 'delete' | 'expire'>> = {
  expired: 'expire',
  del: 'delete',
  evicted: 'delete',
  rename_from: 'delete',
  move_from: 'delete',
}
/** Keyspace events that leave the value unchanged. */
const NON_WRITE_EVENTS = /^(expire|persist|new|keymiss|keyhit|xgroup.*)$/
/** Allows for drift between the server's clock and the local clock. */
const CLOCK_DRIFT_TOLERANCE_MS = 2

/** Returns the summary, updated with one more keyspace event. */
export function addNotification(summary: NotificationSummary, event: string): NotificationSummary {
  const removalEvent = REMOVAL_EVENTS[event]
  if (removalEvent !== undefined) return { gone: removalEvent, written: summary.written }
  return NON_WRITE_EVENTS.test(event) ? summary : { ...summary, written: true }
}

/**
 * Compares two snapshots of a key, and returns the events that explain the difference. Keyspace notifications
 * supply three facts that snapshots cannot show: whether a missing key expired or was deleted, whether the
 * key was removed and then recreated, and whether a value that is too large to compare in full was written.
 */
export function findDifferences(
  previousObservation: Observation,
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
  const previousSnapshot = previousObservation.snapshot
  const keyExists = snapshot.type !== undefined
  if (previousSnapshot.type === undefined) {
    if (keyExists) return [{ event: 'change', created: true, snapshot }]
    return notified.gone !== undefined && notified.written
      ? [{ event: notified.gone, created: false, snapshot: previousSnapshot }]
      : []
  }
  const removalEvent =
    notified.gone ??
    (previousObservation.earliestExpiryMs <= receivedAtMs + CLOCK_DRIFT_TOLERANCE_MS ? 'expire' : 'delete')
  if (!keyExists) return [{ event: removalEvent, created: false, snapshot: previousSnapshot }]
  if (notified.gone !== undefined)
    return [
      { event: notified.gone, created: false, snapshot: previousSnapshot },
      { event: 'change', created: true, snapshot },
    ]
  return valuesDiffer(previousSnapshot, snapshot) || (notified.written && !snapshot.exact)
    ? [{ event: 'change', created: false, snapshot }]
    : []
}

function valuesDiffer(previous: KeySnapshot, current: KeySnapshot): boolean {
  return (
    previous.type !== current.type ||
    previous.exact !== current.exact ||
    previous.fingerprint !== current.fingerprint ||
    (previous.wholeHash !== undefined &&
      current.wholeHash !== undefined &&
      previous.wholeHash !== current.wholeHash)
  )
}

/**
 * Combines a snapshot with the earliest and latest time at which its key can expire. The server measured the
 * TTL at some point between `sentAtMs` and `receivedAtMs`.
 */
export function toObservation(snapshot: KeySnapshot, sentAtMs: number, receivedAtMs: number): Observation {
  if (snapshot.ttlMs < 0) return { snapshot, earliestExpiryMs: Infinity, latestExpiryMs: Infinity }
  return {
    snapshot,
    earliestExpiryMs: sentAtMs + snapshot.ttlMs,
    latestExpiryMs: receivedAtMs + snapshot.ttlMs,
  }
}
