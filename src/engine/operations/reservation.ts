/** The reservation, which keeps later callers from overtaking a waiter. See [the model](../model/reservation.ts). */

/** Objects of one family share a naming scheme for wake-up channels and reservations. */
export type Family = 'lock' | 'mutex' | 'read-write' | 'semaphore' | 'latch'

/** The `waitedMs` of a call that makes a single attempt. */
export const SINGLE_ATTEMPT = -1
/** The `permits` of a writer, which needs the read/write lock to itself. */
export const ALL_PERMITS: number = Number.MAX_SAFE_INTEGER

/** Creates, refreshes or ends a reservation. It neither reads nor changes the lock or semaphore itself. */
export interface ReservationSet {
  readonly op: 'reservation.set'
  readonly family: Family
  readonly name: string
  /** Identifies the in-process queue of waiters that makes the reservation. */
  readonly id: string
  /** How long the first caller of that queue has waited, in whole milliseconds. */
  readonly waitedMs: number
  /**
   * How many permits to reserve. A lock has one permit. A read/write lock has unlimited permits, of which a reader
   * needs one. A waiter that is temporarily yielding sends 0, or its negated count to let smaller requests reserve
   * meanwhile.
   */
  readonly permits: number
  /** How long the reservation lasts. 0 ends it. */
  readonly ttlMs: number
}

/** The reply to {@link ReservationSet}. `theirs` means that another waiter keeps the reservation. */
export interface ReservationReplies {
  'reservation.set': { readonly outcome: 'ours' | 'theirs' | 'ended' }
}
