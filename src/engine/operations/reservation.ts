/** The reservation, which keeps later callers from overtaking a waiter. See [the model](../model/reservation.ts). */
import type { Topic } from '../engine.js'

/** The `waitedMs` of a call that makes a single attempt. */
export const SINGLE_ATTEMPT = -1
/** The `permits` of a writer, which needs the read/write lock to itself. */
export const ALL_PERMITS: number = Number.MAX_SAFE_INTEGER

/** Makes, refreshes or ends a reservation. It neither reads nor changes the object itself. */
export interface ReservationSet {
  readonly op: 'reservation.set'
  readonly family: Topic['family']
  readonly name: string
  /** Identifies the local queue that reserves. */
  readonly id: string
  /** How long the first caller of that queue has waited, in whole milliseconds. */
  readonly waitedMs: number
  /**
   * How many permits to keep back. A lock has one; a read/write lock has one for each reader, without limit.
   * A request that gives way sends 0, or its negated number to let smaller requests reserve meanwhile.
   */
  readonly permits: number
  /** 0 ends the reservation. */
  readonly ttlMs: number
}

/** The reply to each {@link ReservationSet}. `theirs`: another waiter keeps the reservation. */
export interface ReservationReplies {
  'reservation.set': { readonly outcome: 'ours' | 'theirs' | 'ended' }
}
