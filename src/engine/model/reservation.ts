/**
 * The model of the reservation, which prevents starvation. A waiter that is being overtaken stores how long it has
 * waited and how many permits it needs. Callers that have waited less are then refused those permits. Only durations
 * are compared, never the clocks of two hosts.
 *
 *     none ──set──▶ reserved(id) ──set with TTL 0, expiry──▶ none
 *                     │    ▲
 *                     └────┘ set by the same id, by a longer waiter, or by a smaller request while it yields
 *
 * A reservation is advisory: it can only turn a grant into a refusal, so mutual exclusion never depends on it.
 */
import type { ReservationReplies, ReservationSet, Reservable, ReservedReply } from '../operations.js'
import {
  withoutExpired,
  withoutWake,
  type KeyState,
  type Reservation,
  type Transition,
  type WakeMessage,
} from './state.js'

/** The reply to a request that a reservation blocks. */
export const RESERVED: ReservedReply = { outcome: 'reserved' }

/**
 * How much longer a waiter must have waited to take over a reservation. The stored wait time can be one refresh
 * interval old, so without a margin two waiters would keep replacing each other.
 */
const MARGIN_MS = 300
/** Once a waiter has waited this long, it may refresh its reservation only once a second, so a wider margin applies. */
const LONG_WAIT_MS = 6_000
const LONG_MARGIN_MS = 1_300
const WAKE_ONE: WakeMessage = { hint: 'one', payload: '0' }

/** What a grant would leave for the waiter that has the reservation. */
export interface Availability {
  /** The permits that would remain. */
  readonly spare: number
  /** Whether the lock or semaphore has no holders before the grant. */
  readonly idle: boolean
}

/** The availability of a free exclusive lock: a grant leaves nothing for the waiter. */
export const FREE_LOCK: Availability = { spare: 0, idle: true }

/**
 * Whether a request that could be granted must yield to a waiter that has waited longer. A call that makes a single
 * attempt does not yield if there are no holders, so that a dead waiter's reservation cannot cause a job to be skipped.
 */
export function isHeldBack(
  { reservation }: KeyState,
  { waitedMs }: Reservable,
  { spare, idle }: Availability,
): boolean {
  if (reservation === undefined || waitedMs === undefined) return false
  if (waitedMs < 0 && idle) return false
  return waitedMs < reservation.waitedMs && spare < reservation.permits
}

/**
 * Whether a request takes over another waiter's reservation. Normally the one that has waited longer wins. But a
 * request that is temporarily yielding (negative `permits`) loses to any smaller request.
 */
function shouldReplace(
  { waitedMs, permits }: Pick<Reservation, 'waitedMs' | 'permits'>,
  currentReservation: Reservation,
): boolean {
  if (permits > 0 && permits < -currentReservation.permits) return true
  if (Math.abs(currentReservation.permits) < -permits) return false
  return (
    waitedMs >
    currentReservation.waitedMs + (currentReservation.waitedMs < LONG_WAIT_MS ? MARGIN_MS : LONG_MARGIN_MS)
  )
}

/** Creates, refreshes or ends a reservation. Publishes a wake-up if the change may unblock other waiters. */
export function reserve(
  before: KeyState,
  { id, waitedMs, permits, ttlMs }: ReservationSet,
  nowMs: number,
): Transition<ReservationReplies['reservation.set']> {
  const state = withoutExpired(before, nowMs)
  const currentReservation = state.reservation
  const isOwnReservation = currentReservation?.id === id
  if (ttlMs === 0) {
    if (!isOwnReservation) return withoutWake(state, { outcome: 'ended' })
    return { state: { ...state, reservation: undefined }, reply: { outcome: 'ended' }, wake: WAKE_ONE }
  }
  if (
    currentReservation !== undefined &&
    !isOwnReservation &&
    !shouldReplace({ waitedMs, permits }, currentReservation)
  )
    return withoutWake(state, { outcome: 'theirs' })
  const isWeakened =
    currentReservation !== undefined &&
    (waitedMs < currentReservation.waitedMs || permits < currentReservation.permits)
  return {
    state: { ...state, reservation: { id, waitedMs, permits, endMs: nowMs + ttlMs } },
    reply: { outcome: 'ours' },
    wake: isWeakened && WAKE_ONE,
  }
}
