/** The reservation, which keeps later callers from overtaking a waiter. See [the model](../model/reservation.ts). */

/**
 * A group of lock or synchronizer types whose wake-up channels and reservation keys are named in the same
 * way.
 */
export type Family = 'lock' | 'mutex' | 'read-write' | 'semaphore' | 'latch'

/** The value that a caller sends as `waitedMs` if it tries only once and does not wait. */
export const SINGLE_ATTEMPT = -1
/**
 * The number of permits that a writer reserves. It is the maximum, because a writer needs the read/write lock
 * to itself.
 */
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
   * How many permits to reserve. A lock counts as one permit. A read/write lock counts as unlimited permits,
   * and a reader needs one. To let other callers go first for a while, a waiter sends 0. It can send its
   * permit count negated instead, which also lets waiters that need fewer permits take over the reservation.
   */
  readonly permits: number
  /** How long the reservation lasts. 0 ends it. */
  readonly ttlMs: number
}

/** The reply to {@link ReservationSet}. `theirs` means that another waiter keeps the reservation. */
export interface ReservationReplies {
  'reservation.set': { readonly outcome: 'ours' | 'theirs' | 'ended' }
}
