import {
  holdBackEndMs,
  MIN_HOLD_BACK_MS,
  pauseAfter,
  type HoldBackTimes,
} from '../../engine/model/reservation.ts'
import { ALL_PERMITS, type ReservationSet } from '../../engine/operations/reservation.ts'

/** Limits how long a reservation blocks others after its waiter has crashed. */
export const RESERVATION_TTL_MS = 2_000

interface HoldBack extends HoldBackTimes {
  lastReservedAtMs: number
  lastReleaseAtMs: number
  mostFreePermits: number
}

/**
 * Limits how long the reservation of a writer, or for several permits, blocks callers for which there is room. It only
 * keeps times, and sends nothing. The reservation of an exclusive lock never starts a hold-back.
 *
 *     none ──hold()──▶ active ──giveWay()──▶ none, and a pause
 *                         └─────cancel()───▶ none
 */
export class HoldBacks {
  #active: HoldBack | undefined
  /** The length of the first caller's earlier hold-backs. */
  #heldBackMs = 0
  #areHoldersSlow = false
  #lastPause = { fromMs: -Infinity, untilMs: -Infinity }

  get isActive(): boolean {
    return this.#active !== undefined
  }

  get lastPause(): { readonly fromMs: number; readonly untilMs: number } {
    return this.#lastPause
  }

  /** Starts or continues a hold-back, and returns when the waiter must give way. */
  hold(
    { startedMs, permits }: { readonly startedMs: number; readonly permits: number },
    { nowMs, wasOvertaken, longestHoldMs }: { nowMs: number; wasOvertaken: boolean; longestHoldMs: number },
  ): number {
    this.#active ??= { sinceMs: nowMs, lastReservedAtMs: nowMs, lastReleaseAtMs: nowMs, mostFreePermits: 0 }
    this.#active.lastReservedAtMs = nowMs
    // A writer tries again only when the oldest reader has left, so its holders are not stuck.
    const slowHoldMs = permits === ALL_PERMITS || this.#areHoldersSlow ? longestHoldMs : 0
    return holdBackEndMs(this.#active, { startedMs, wasOvertaken, heldBackMs: this.#heldBackMs, slowHoldMs })
  }

  /** Ends a hold-back that was in vain, and returns the command that stores its pause. Undefined if none is active. */
  giveWay(reservation: ReservationSet, nowMs: number): ReservationSet | undefined {
    if (this.#active === undefined) return undefined
    const { sinceMs, lastReservedAtMs } = this.#active
    // If this process was stalled, its reservation has expired in the meantime.
    const heldBackMs = Math.min(nowMs, lastReservedAtMs + RESERVATION_TTL_MS) - sinceMs
    const pause = pauseAfter(reservation, heldBackMs)
    this.#active = undefined
    this.#heldBackMs += heldBackMs
    this.#lastPause = { fromMs: nowMs, untilMs: nowMs + pause.ttlMs }
    return pause
  }

  cancel(): void {
    this.#active = undefined
  }

  /** Distant waiters may keep taking the reservation from each other, so only a long interruption restarts the time. */
  cancelIfInterrupted(nowMs: number): void {
    if (nowMs - (this.#active?.lastReservedAtMs ?? nowMs) > RESERVATION_TTL_MS) this.cancel()
  }

  recordFreePermits(free: number, nowMs: number): void {
    // Only a new maximum shows that a holder has left. Other rises come from clients that ignore reservations.
    if (this.#active === undefined || free <= this.#active.mostFreePermits) return
    this.#active.mostFreePermits = free
    this.#active.lastReleaseAtMs = nowMs
    this.#areHoldersSlow ||= nowMs - this.#active.sinceMs > MIN_HOLD_BACK_MS
  }

  headChanged(): void {
    this.#heldBackMs = 0
  }
}
