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

/** The stored wait is up to one refresh old. Without this margin, two waiters would keep replacing each other. */
const MARGIN_MS = 300
/** After this wait, a reservation may be refreshed as rarely as once a second, so it needs a wider margin. */
const LONG_WAIT_MS = 6_000
const LONG_MARGIN_MS = 1_300
const WAKE: WakeMessage = { hint: 'one', payload: '0' }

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
 * Whether a request that could be granted must yield to a longer waiter. A single attempt does not yield if there are
 * no holders, so that a dead waiter's reservation cannot cause a job to be skipped.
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
 * Whether a request takes over another waiter's reservation. Normally the longer waiter wins. While a request yields
 * (negative `permits`), smaller requests win regardless of their wait.
 */
function replaces(
  { waitedMs, permits }: Pick<Reservation, 'waitedMs' | 'permits'>,
  current: Reservation,
): boolean {
  if (permits > 0 && permits < -current.permits) return true
  if (Math.abs(current.permits) < -permits) return false
  return waitedMs > current.waitedMs + (current.waitedMs < LONG_WAIT_MS ? MARGIN_MS : LONG_MARGIN_MS)
}

/** Creates, refreshes or ends a reservation. Publishes a wake-up if the change may unblock other waiters. */
export function reserve(
  before: KeyState,
  { id, waitedMs, permits, ttlMs }: ReservationSet,
  nowMs: number,
): Transition<ReservationReplies['reservation.set']> {
  const state = withoutExpired(before, nowMs)
  const current = state.reservation
  const ours = current?.id === id
  if (ttlMs === 0) {
    if (!ours) return withoutWake(state, { outcome: 'ended' })
    return { state: { ...state, reservation: undefined }, reply: { outcome: 'ended' }, wake: WAKE }
  }
  if (current !== undefined && !ours && !replaces({ waitedMs, permits }, current))
    return withoutWake(state, { outcome: 'theirs' })
  const weaker = current !== undefined && (waitedMs < current.waitedMs || permits < current.permits)
  return {
    state: { ...state, reservation: { id, waitedMs, permits, endMs: nowMs + ttlMs } },
    reply: { outcome: 'ours' },
    wake: weaker && WAKE,
  }
}
