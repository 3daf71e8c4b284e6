import type { Timer } from '../../util/clock.js'
import { newDelivery, type Topic } from '../../engine/engine.js'
import { ALL_PERMITS, SINGLE_ATTEMPT, type ReservationSet } from '../../engine/operations/reservation.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'

/**
 * How long a caller waits before it reserves the lock or permits in the store. It does so only if other
 * callers have acquired them ahead of it.
 */
export const STARVATION_THRESHOLD_MS = 1_000
/**
 * A caller that is refused because of a reservation retries after this time, since a reservation expires
 * without a message.
 */
export const RESERVED_RETRY_MS = 500
/** The TTL of a reservation, which limits how long it blocks others after its waiter has crashed. */
const RESERVATION_TTL_MS = 2_000
const REFRESH_INTERVAL_MS = 250
/**
 * How often a starving caller retries its reservation while the store keeps the reservation of another caller
 * that has waited longer.
 */
const RESERVATION_RETRY_INTERVAL_MS = 500
/**
 * After a caller has held or competed for a reservation this long, it sends its reservation command less
 * often, because the current holder is probably a long-running job.
 */
const SLOW_REFRESH_AFTER_MS = 5_000
const SLOW_REFRESH_INTERVAL_MS = 1_000
/**
 * The shortest retry delay of a caller that has the reservation. It is short because a released lock stays
 * idle until that caller retries.
 */
const MIN_RETRY_MS = 20
/**
 * The initial stall timeout. If no holder releases within this time, a reservation is suspended so that it
 * stops blocking other callers.
 */
const INITIAL_STALL_TIMEOUT_MS = 1_000
/**
 * The upper limit of the stall timeout, after which a reservation is suspended. This limit applies until some
 * holder has been seen to release.
 */
const MAX_STALL_WITHOUT_RELEASE_MS = 5_000

/**
 * Returns the waiting time that an attempt sends to the engine. If another caller has reserved the lock, the
 * engine compares the two waiting times to decide which caller goes first.
 */
export function waitedMsOf({ options, parent, startedMs, inheritedWaitMs }: Call, nowMs: number): number {
  if (options.waitTimeMs === 0) return SINGLE_ATTEMPT
  return Math.floor(Math.max(inheritedWaitMs, parent?.waitedMs ?? nowMs - startedMs))
}

/**
 * The waiting caller on whose behalf a lock or permits are reserved. It has the time at which the caller
 * began to wait, and the number of permits that it needs.
 */
export interface ReservingWaiter {
  readonly startedMs: number
  readonly permits: number
}

/**
 * Identifies the lock or semaphore that a {@link Reserver} reserves, and provides the callbacks through which
 * the reserver accesses the local queue.
 */
export interface ReserverConfig {
  readonly runtime: Pick<CallRuntime, 'clock' | 'settings' | 'commands' | 'compensations' | 'newOwner'>
  readonly family: Topic['family']
  readonly name: string
  /**
   * Returns the queue's first caller. Returns undefined if the queue is empty or that caller cannot make
   * reservations.
   */
  readonly head: () => ReservingWaiter | undefined
  /** Returns whether the queue currently receives release notifications. */
  readonly subscribed: () => boolean
  /** Makes the first caller try again. */
  readonly retry: () => void
}

/**
 * Maintains the [reservation](../../engine/model/reservation.ts) that keeps the first caller of a local queue
 * from starving. No reservation is requested for a caller that was never overtaken, unless it is a writer
 * behind readers or has to poll for permits.
 *
 *     idle ──overtaken, and has waited 1 s──▶ challenging ◀──a longer waiter has it──▶ reserved
 *       ▲                                          │                                      │
 *       └───────────────granted, gave up, or an attempt failed────────────────────────────┘
 */
export class Reserver {
  readonly #config: ReserverConfig
  #reservationId: string | undefined
  #overtakenAtMs = -Infinity
  #isBlockedByReaders = false
  /** The last reservation command that was sent. Undefined while no reservation is requested. */
  #lastCommand: { readonly operation: ReservationSet; readonly atMs: number; answered: boolean } | undefined
  /** When the store confirmed this queue's reservation; undefined while the queue has none. */
  #reservedAtMs: number | undefined
  /** When the first reservation command was sent for the caller that is now first in the queue. */
  #firstRequestedAtMs: number | undefined
  #stallDetector: StallDetector | undefined
  #timer: Timer | undefined
  #timerAtMs = Infinity

  constructor(config: ReserverConfig) {
    this.#config = config
  }

  /** Whether the store currently reserves permits for the first caller. */
  get reservesPermits(): boolean {
    return this.#reservedAtMs !== undefined && (this.#lastCommand?.operation.permits ?? 0) > 0
  }

  /** Records that another caller was served while the queue waited. */
  recordOvertaken(): void {
    this.#overtakenAtMs = this.#config.runtime.clock.now()
    // If this queue has no reservation yet, request one at once. The caller that just acquired the lock may
    // have cancelled its own reservation.
    this.#updateReservation(this.#reservedAtMs === undefined)
  }

  /**
   * Records whether the first caller is a writer that is blocked by readers. Such a writer is always treated
   * as overtaken, because it cannot detect whether new readers keep arriving.
   */
  setBehindReaders(behindReaders: boolean): void {
    if (behindReaders === this.#isBlockedByReaders) return
    this.#isBlockedByReaders = behindReaders
    this.#updateReservation(false)
  }

  /** Records that a holder has released. For a semaphore, `free` is the number of free permits. */
  recordProgress(freePermits?: number): void {
    this.#stallDetector?.recordProgress(this.#config.runtime.clock.now(), freePermits)
  }

  /** Updates the reservation after the queue's first caller has changed or left. */
  headChanged(): void {
    this.#stallDetector = undefined
    this.#firstRequestedAtMs = undefined
    this.#updateReservation(false)
  }

  /**
   * Cancels the reservation after an attempt has failed with an error. A caller that is unable to acquire the
   * lock or permits must not block other callers.
   */
  reset(): void {
    this.#overtakenAtMs = -Infinity
    this.#isBlockedByReaders = false
    this.headChanged()
  }

  #updateReservation(requestImmediately: boolean): void {
    const head = this.#config.head()
    if (head === undefined) {
      this.#cancelReservation()
      this.#stopTimer()
      return
    }
    const nowMs = this.#config.runtime.clock.now()
    const waitedMs = Math.floor(nowMs - head.startedMs)
    const wasOvertaken = this.#isBlockedByReaders || this.#overtakenAtMs >= head.startedMs
    if (wasOvertaken && waitedMs >= STARVATION_THRESHOLD_MS) {
      this.#refreshReservation(
        { waitedMs, permits: this.#permitsToReserve(head, nowMs) },
        nowMs,
        requestImmediately,
      )
      return
    }
    this.#cancelReservation()
    if (wasOvertaken) this.#startTimer(nowMs, STARVATION_THRESHOLD_MS - waitedMs)
  }

  /**
   * Returns the `permits` value for the reservation command. Normally this is the number of permits that the
   * caller needs. Special values apply while the reservation is suspended to let other callers through:
   * - 1, for a writer: readers may enter, but later writers may not.
   * - 0, for a semaphore: no permits are reserved.
   * - A negative number, for a semaphore: as for 0, but a smaller request may replace the reservation.
   */
  #permitsToReserve({ permits }: ReservingWaiter, nowMs: number): number {
    const hasReservation = this.#reservedAtMs !== undefined
    if (permits === 1 || (!hasReservation && this.#stallDetector === undefined)) return permits
    const isWriter = permits === ALL_PERMITS
    this.#stallDetector ??= new StallDetector(
      nowMs,
      this.#config.runtime.settings.lockWatchdogTimeout,
      isWriter,
    )
    this.#stallDetector.excludeDisplacedTime(nowMs, hasReservation)
    if (!this.#stallDetector.isSuspended(nowMs, this.#overtakenAtMs)) return permits
    // A reservation of one permit lets readers in again, but still keeps later writers out.
    if (isWriter) return 1
    return this.#stallDetector.allowsSmallerReservations(nowMs) ? -permits : 0
  }

  #refreshReservation(
    request: Pick<ReservationSet, 'waitedMs' | 'permits'>,
    nowMs: number,
    requestImmediately: boolean,
  ): void {
    const command = this.#lastCommand
    const reservedAtMs = this.#reservedAtMs
    const intervalMs = this.#resendIntervalMs(nowMs)
    // Resend the reservation at once if its values have changed. In particular, the store may still have the
    // longer waiting time of a caller that has left the queue, which would block the caller that is now
    // first.
    const isOutdated =
      command === undefined ||
      request.waitedMs < command.operation.waitedMs ||
      request.permits !== command.operation.permits
    if (isOutdated || (command.answered && (requestImmediately || nowMs >= command.atMs + intervalMs)))
      this.#send(request, nowMs)
    const nextRefreshInMs = (this.#lastCommand?.atMs ?? nowMs) + intervalMs - nowMs
    const retryMs = reservedAtMs === undefined ? Infinity : Math.max(MIN_RETRY_MS, (nowMs - reservedAtMs) / 2)
    this.#startTimer(nowMs, Math.min(nextRefreshInMs > 0 ? nextRefreshInMs : intervalMs, retryMs))
  }

  #resendIntervalMs(nowMs: number): number {
    this.#firstRequestedAtMs ??= nowMs
    if (nowMs - this.#firstRequestedAtMs >= SLOW_REFRESH_AFTER_MS) return SLOW_REFRESH_INTERVAL_MS
    return this.#reservedAtMs === undefined ? RESERVATION_RETRY_INTERVAL_MS : REFRESH_INTERVAL_MS
  }

  #send(request: Pick<ReservationSet, 'waitedMs' | 'permits'>, nowMs: number): void {
    const { runtime, family, name } = this.#config
    const id = (this.#reservationId ??= runtime.newOwner())
    const operation: ReservationSet = {
      op: 'reservation.set',
      family,
      name,
      id,
      ...request,
      ttlMs: RESERVATION_TTL_MS,
    }
    const command = { operation, atMs: nowMs, answered: false }
    this.#lastCommand = command
    const recordReservationReply = (hasReservation: boolean): void => {
      command.answered = true
      if (this.#lastCommand !== command || hasReservation === (this.#reservedAtMs !== undefined)) return
      this.#reservedAtMs = hasReservation ? runtime.clock.now() : undefined
      // Update the reservation without resetting the stall timeout. Waiters with high latency can keep
      // replacing each other's reservation. If each replacement reset the timeout, it would never expire.
      this.#updateReservation(false)
    }
    const deadlineMs = nowMs + runtime.commands.timeoutMs
    runtime.commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false }).then(
      ({ outcome }) => {
        recordReservationReply(outcome === 'ours')
      },
      // Treat a failure as not having the reservation. The caller's own acquire attempts report any outage.
      () => {
        recordReservationReply(false)
      },
    )
  }

  #cancelReservation(): void {
    if (this.#lastCommand === undefined) return
    this.#config.runtime.compensations.abandon(
      { ...this.#lastCommand.operation, ttlMs: 0 },
      RESERVATION_TTL_MS,
    )
    this.#lastCommand = undefined
    this.#reservedAtMs = undefined
  }

  /**
   * Sets the timer to fire in `ms`, unless it is already set to fire sooner. This avoids creating a timer for
   * every caller of a busy queue.
   */
  #startTimer(nowMs: number, delayMs: number): void {
    if (this.#timerAtMs <= nowMs + delayMs) return
    this.#stopTimer()
    this.#timerAtMs = nowMs + delayMs
    this.#timer = this.#config.runtime.clock.setTimer(this.#onTimer, Math.ceil(delayMs), false)
  }

  #stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#timerAtMs = Infinity
  }

  readonly #onTimer = (): void => {
    this.#stopTimer()
    this.#updateReservation(false)
    if (this.#reservedAtMs === undefined) return
    const { head, subscribed, retry } = this.#config
    // Make the first caller retry if the queue receives no notifications. A writer, or a caller that needs
    // several permits, always retries, because only the reply shows whether the current holders are
    // releasing.
    if (!subscribed() || head()?.permits !== 1) retry()
  }
}

/**
 * Decides when to suspend the reservation of a writer or a large request. The remaining holders may be
 * waiting for a caller that the reservation blocks, or may just be slow. If no holder releases within a
 * timeout, the reservation is suspended for the same time, and the timeout then doubles.
 *
 *     holding back ──no holder has released──▶ suspended ──time is up, and overtaken again──▶ holding back
 */
class StallDetector {
  readonly #maxStallTimeoutMs: number
  #stallTimeoutMs = INITIAL_STALL_TIMEOUT_MS
  #phaseEndMs: number
  /** When the reservation was suspended. Undefined while the reservation is blocking other callers. */
  #suspendedAtMs: number | undefined
  #blockingSinceMs: number
  /** When another waiter was last seen to have the reservation; undefined while this queue has it. */
  #lostReservationAtMs: number | undefined
  #maxFreePermits = 0
  /**
   * Whether holders have been seen to release, even if slowly. If so, the stall timeout may grow longer,
   * because waiting is likely to succeed.
   */
  #hasSeenHoldersRelease: boolean

  /**
   * Starts the first stall timeout. `repliesIdentifyHolder` is true if the store's replies contain the
   * holder's owner ID. In that case the caller has already seen the holder change, which proves that holders
   * do release.
   */
  constructor(nowMs: number, maxTimeoutMs: number, repliesIdentifyHolder: boolean) {
    this.#maxStallTimeoutMs = Math.max(maxTimeoutMs, MAX_STALL_WITHOUT_RELEASE_MS)
    this.#hasSeenHoldersRelease = repliesIdentifyHolder
    this.#blockingSinceMs = nowMs
    this.#phaseEndMs = nowMs + INITIAL_STALL_TIMEOUT_MS
  }

  recordProgress(nowMs: number, free: number | undefined): void {
    if (this.#suspendedAtMs !== undefined || this.#lostReservationAtMs !== undefined) return
    // The stall timeout restarts only when more permits are free than ever before, because clients that
    // ignore reservations make the number go up and down. It also restarts when no permits are free, because
    // the reservation then blocks no caller.
    if (free !== undefined && free > 0 && free <= this.#maxFreePermits) return
    this.#hasSeenHoldersRelease ||=
      (free ?? 0) > 0 && nowMs - this.#blockingSinceMs > INITIAL_STALL_TIMEOUT_MS
    this.#maxFreePermits = Math.max(this.#maxFreePermits, free ?? 0)
    this.#phaseEndMs = nowMs + this.#stallTimeoutMs
  }

  /** Pauses the stall timeout while another waiter has the reservation. */
  excludeDisplacedTime(nowMs: number, hasReservation: boolean): void {
    const timeWithoutReservationMs =
      this.#suspendedAtMs === undefined ? nowMs - (this.#lostReservationAtMs ?? nowMs) : 0
    this.#phaseEndMs += timeWithoutReservationMs
    this.#blockingSinceMs += timeWithoutReservationMs
    this.#lostReservationAtMs = hasReservation ? undefined : nowMs
  }

  /**
   * Whether a smaller request may replace the suspended reservation. This is not allowed at the start of a
   * suspension, so that the callers that the reservation blocked can acquire first.
   */
  allowsSmallerReservations(nowMs: number): boolean {
    return nowMs >= (this.#suspendedAtMs ?? Infinity) + INITIAL_STALL_TIMEOUT_MS
  }

  /**
   * Returns whether the reservation is suspended at `nowMs`. If the current timeout has elapsed, it first
   * suspends or resumes the reservation.
   */
  isSuspended(nowMs: number, overtakenAtMs: number): boolean {
    if (nowMs < this.#phaseEndMs) return this.#suspendedAtMs !== undefined
    if (this.#suspendedAtMs === undefined) this.#suspendedAtMs = nowMs
    else if (overtakenAtMs < this.#suspendedAtMs) return true
    else {
      this.#suspendedAtMs = undefined
      this.#blockingSinceMs = nowMs
      this.#maxFreePermits = 0
      this.#stallTimeoutMs = Math.min(
        2 * this.#stallTimeoutMs,
        this.#hasSeenHoldersRelease ? this.#maxStallTimeoutMs : MAX_STALL_WITHOUT_RELEASE_MS,
      )
    }
    this.#phaseEndMs = nowMs + this.#stallTimeoutMs
    return this.#suspendedAtMs !== undefined
  }
}

/** A grant that can notify a queue when it is released or lost. */
export interface ObservableGrant {
  /** Calls back when the release begins, or the grant is lost. */
  onceEnded(listener: () => void): void
}

/**
 * Lets smaller local requests use the permits that this process has reserved for a large request, so that
 * they do not sit idle behind a long job. The small requests are admitted in rounds. Between rounds, the
 * large request retries while none of them holds permits, so they delay it by at most one hold.
 *
 *     closed ──large request refused, no member left──▶ open ──callers admitted, or it retries──▶ closed
 */
export class BackfillRounds<W extends { readonly permits: number }> {
  /**
   * The callers with small requests that were allowed to go ahead of the large request. A caller is removed
   * when its attempt fails or it releases its permits.
   */
  readonly #admittedCallers = new Map<W, 'trying' | 'holding'>()
  #canStartRound = false
  /**
   * Whether the reply to the large request's attempt will show a reliable number of free permits. It is
   * unreliable if a small request was acquiring or releasing permits at the same time.
   */
  #isFreeCountReliable = true
  /**
   * Whether any small request has been allowed to go ahead of the large request since the last reset. If so,
   * at least one permit has been free during the reservation.
   */
  #anyRoundStarted = false

  /** Whether a new batch of small requests may go ahead of the large request. */
  get canStart(): boolean {
    return this.#canStartRound && this.#admittedCallers.size === 0
  }

  /** Records that a small request is allowed to go ahead of the large request. */
  admit(waiter: W): void {
    this.#admittedCallers.set(waiter, 'trying')
    this.#canStartRound = this.#isFreeCountReliable = false
    this.#anyRoundStarted = true
  }

  /**
   * Records that a caller got its permits. Returns whether the caller is one of the small requests that were
   * allowed to go ahead.
   */
  recordGrant(waiter: W): boolean {
    if (!this.#admittedCallers.has(waiter)) return false
    this.#admittedCallers.set(waiter, 'holding')
    return true
  }

  /** Records the end of a caller's attempt. A small request that got no permits is no longer tracked. */
  recordAttemptEnd(waiter: W): void {
    if (this.#admittedCallers.get(waiter) === 'trying') this.#admittedCallers.delete(waiter)
  }

  /**
   * Records that a small request has released or lost its permits. Returns true if it was the last of the
   * small requests that went ahead.
   */
  recordRelease(waiter: W): boolean {
    if (!this.#admittedCallers.delete(waiter)) return false
    this.#isFreeCountReliable = false
    return this.#admittedCallers.size === 0
  }

  /** Records that the caller with the large request is starting an acquire attempt. */
  recordHeadAttempt(): void {
    this.#canStartRound = false
    this.#isFreeCountReliable = ![...this.#admittedCallers.values()].includes('trying')
  }

  /**
   * Records that the large request did not get its permits. Returns the number of permits that are free or
   * held by the small requests that went ahead, or undefined if that number is unreliable. Their permits
   * count as free, so that releasing them is not mistaken for progress by the other holders.
   */
  recordHeadRefusal(freePermits: number): number | undefined {
    if (!this.#isFreeCountReliable) return undefined
    this.#canStartRound = this.#admittedCallers.size === 0
    const freeOrBorrowedPermits = [...this.#admittedCallers.keys()].reduce(
      (sum, { permits }) => sum + permits,
      freePermits,
    )
    // Treat a total of 0 as unreliable once a small request has gone ahead. Its lease ends in this process
    // shortly before the store frees its permits, so those permits may be missing from the total.
    return this.#anyRoundStarted && freeOrBorrowedPermits < 1 ? undefined : freeOrBorrowedPermits
  }

  /**
   * Forgets the small requests that went ahead, so that one that never releases cannot keep later ones from
   * being admitted.
   */
  reset(): void {
    if (this.#admittedCallers.size > 0) this.#isFreeCountReliable = false
    this.#admittedCallers.clear()
    this.#canStartRound = this.#anyRoundStarted = false
  }
}
