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
 * The retry delay of a caller that was refused because another waiter has reserved the lock or permits. The
 * caller must poll, because no notification is published when a reservation expires.
 */
export const RESERVED_RETRY_MS = 500
/** The TTL of a reservation, which limits how long it blocks others after its waiter has crashed. */
const RESERVATION_TTL_MS = 2_000
const REFRESH_INTERVAL_MS = 250
/**
 * How often a waiter repeats its request for a reservation while the store refuses it. The store refuses the
 * request if the current reservation belongs to a caller that has waited longer.
 */
const RESERVATION_RETRY_INTERVAL_MS = 500
/**
 * A waiter resends its reservation request periodically. After this time it resends the request less often,
 * because the lock or permits are probably held by a long-running job.
 */
const SLOW_REFRESH_AFTER_MS = 5_000
const SLOW_REFRESH_INTERVAL_MS = 1_000
/**
 * The minimum delay between the acquire attempts of a waiter that has reserved the lock. The delay is short
 * because no other caller can take the released lock, which stays unused until this waiter retries.
 */
const MIN_RETRY_MS = 20
/**
 * How long a reservation may initially block other callers while no holder releases. After this time, the
 * reservation is suspended. See {@link StallDetector}.
 */
const INITIAL_STALL_TIMEOUT_MS = 1_000
/**
 * The longest time for which a reservation may block other callers if no holder has been seen to release. See
 * {@link StallDetector}.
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
  /** Makes the queue's first caller send another acquire attempt. */
  readonly retry: () => void
}

/**
 * Keeps the first caller of this process's wait queue from starving, by
 * [reserving](../../engine/model/reservation.ts) the lock or permits for that caller in the store.
 *
 * A reservation is requested once the caller has waited for 1 s and has been overtaken, which means that
 * another caller acquired ahead of it. A writer that readers block, and a caller that has to poll for
 * permits, always count as overtaken. If several processes request a reservation, the longest waiter gets it.
 * The reservation is cancelled when the caller acquires, gives up or gets an error.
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

  /** Records that another caller acquired the lock or permits ahead of the callers in this queue. */
  recordOvertaken(): void {
    this.#overtakenAtMs = this.#config.runtime.clock.now()
    // The caller that just acquired may have had the reservation and no longer needs it. If this queue has no
    // reservation, request one now instead of at the next interval.
    this.#updateReservation(this.#reservedAtMs === undefined)
  }

  /**
   * Records whether the queue's first caller is a writer that is blocked by readers. Such a writer cannot see
   * whether new readers keep acquiring ahead of it, so it is assumed to be starving and may reserve the lock.
   */
  setBehindReaders(behindReaders: boolean): void {
    if (behindReaders === this.#isBlockedByReaders) return
    this.#isBlockedByReaders = behindReaders
    this.#updateReservation(false)
  }

  /** Records that a holder has released. For a semaphore, `freePermits` is the number of permits now free. */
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
   * caller needs. If the holders stop releasing, the reservation is suspended to let other callers acquire,
   * and the value is one of these:
   * - 1, for a writer: readers may acquire, but writers that arrived later may not.
   * - 0, for a semaphore: the caller keeps its priority, but no permits are set aside for it.
   * - A negative number, for a semaphore: like 0, but a caller that needs fewer permits may take over the
   *   reservation.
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
    // For a read/write lock, the store interprets `permits: 1` as "admit readers, but block later writers".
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
    // Resend the reservation at once if the permit count has changed or the waiting time has dropped. The
    // waiting time drops when the queue's first caller leaves. The store would otherwise keep that caller's
    // reservation, which would block the next caller.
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
      // This queue has just gained or lost the reservation. Keep the existing `#stallDetector`: waiters on
      // slow connections can take the reservation from each other repeatedly, and a detector that restarted
      // each time would never time out.
      this.#updateReservation(false)
    }
    const deadlineMs = nowMs + runtime.commands.timeoutMs
    runtime.commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false }).then(
      ({ outcome }) => {
        recordReservationReply(outcome === 'ours')
      },
      // If the command fails, assume that this queue has no reservation. The error can be ignored, because
      // the caller's acquire attempts report an outage themselves.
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
   * Sets the timer to fire in `delayMs`, unless it is already set to fire sooner. This avoids creating a
   * timer for every caller of a busy queue.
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
    // Without release notifications, the first caller has to poll. A writer or a caller that needs several
    // permits polls in any case, because `StallDetector` uses the replies to see whether holders are
    // releasing.
    if (!subscribed() || head()?.permits !== 1) retry()
  }
}

/**
 * Prevents a reservation from causing a deadlock. A writer, or a caller that needs several permits, uses a
 * reservation to block new callers until the current holders have released. But a holder may itself be
 * waiting for one of the blocked callers.
 *
 * If no holder releases within the stall timeout, the reservation is therefore suspended for the same length
 * of time. It resumes after that, once another caller has overtaken the waiter again. The timeout then
 * doubles, in case the holders are merely slow.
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
   * Whether any holder has been seen to release. If so, the holders are probably slow rather than deadlocked,
   * and the stall timeout may exceed `MAX_STALL_WITHOUT_RELEASE_MS`.
   */
  #hasSeenHoldersRelease: boolean

  /**
   * Starts timing how long the holders go without releasing. `repliesIdentifyHolder` is true for a read/write
   * lock, where the store's replies name the holder. The waiter has then already seen one holder replace
   * another, so `#hasSeenHoldersRelease` starts as true.
   */
  constructor(nowMs: number, maxTimeoutMs: number, repliesIdentifyHolder: boolean) {
    this.#maxStallTimeoutMs = Math.max(maxTimeoutMs, MAX_STALL_WITHOUT_RELEASE_MS)
    this.#hasSeenHoldersRelease = repliesIdentifyHolder
    this.#blockingSinceMs = nowMs
    this.#phaseEndMs = nowMs + INITIAL_STALL_TIMEOUT_MS
  }

  recordProgress(nowMs: number, free: number | undefined): void {
    if (this.#suspendedAtMs !== undefined || this.#lostReservationAtMs !== undefined) return
    // Count a release as progress only if the number of free permits reaches a new maximum. Smaller rises may
    // come from clients that ignore reservations and keep acquiring and releasing. Also restart the timeout
    // if no permits are free, because other callers could not acquire even without the reservation.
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
   * Whether a caller that needs fewer permits may take over the suspended reservation. This is forbidden for
   * the first second of a suspension, so that the callers that were blocked get a chance to acquire.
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
  /** Calls `listener` when the holder starts to release the lock or permits, or loses them. */
  onceEnded(listener: () => void): void
}

/**
 * Keeps reserved permits from sitting unused. While the first caller in the queue waits for many permits (the
 * "large request"), other callers in this process that need fewer ("small requests") may borrow the permits
 * that are already free.
 *
 * Small requests are admitted in batches, called rounds. A new round may start only after every request of
 * the previous round has finished and the large request has been refused again. Borrowing therefore delays
 * the large request by at most one round.
 */
export class BackfillRounds<W extends { readonly permits: number }> {
  /**
   * The callers that may borrow permits reserved for the first caller in the queue. A caller is removed when
   * its attempt fails or it releases its permits.
   */
  readonly #admittedCallers = new Map<W, 'trying' | 'holding'>()
  #canStartRound = false
  /**
   * Whether the number of free permits in the store's next reply to the queue's first caller can be trusted.
   * It cannot if another caller in this process acquires or releases permits while that request is in flight.
   */
  #isFreeCountReliable = true
  /** Whether any caller has been allowed to borrow reserved permits since the last `reset()`. */
  #anyRoundStarted = false

  /** Whether a new batch of callers may borrow the permits that are reserved for the queue's first caller. */
  get canStart(): boolean {
    return this.#canStartRound && this.#admittedCallers.size === 0
  }

  /** Records that `waiter` may borrow permits that are reserved for the queue's first caller. */
  admit(waiter: W): void {
    this.#admittedCallers.set(waiter, 'trying')
    this.#canStartRound = this.#isFreeCountReliable = false
    this.#anyRoundStarted = true
  }

  /** Records that `waiter` got its permits. Returns whether it borrowed them from the reservation. */
  recordGrant(waiter: W): boolean {
    if (!this.#admittedCallers.has(waiter)) return false
    this.#admittedCallers.set(waiter, 'holding')
    return true
  }

  /**
   * Records the end of an acquire attempt. If `waiter` tried to borrow permits and got none, it is removed.
   */
  recordAttemptEnd(waiter: W): void {
    if (this.#admittedCallers.get(waiter) === 'trying') this.#admittedCallers.delete(waiter)
  }

  /**
   * Records that `waiter` has released or lost its permits. Returns true if it was the last caller that was
   * borrowing reserved permits.
   */
  recordRelease(waiter: W): boolean {
    if (!this.#admittedCallers.delete(waiter)) return false
    this.#isFreeCountReliable = false
    return this.#admittedCallers.size === 0
  }

  /**
   * Records that the queue's first caller, for which permits are reserved, is starting an acquire attempt.
   */
  recordHeadAttempt(): void {
    this.#canStartRound = false
    this.#isFreeCountReliable = ![...this.#admittedCallers.values()].includes('trying')
  }

  /**
   * Records that the queue's first caller was refused because too few permits were free. Returns the number
   * of free permits plus those that other local callers have borrowed from its reservation, or undefined if
   * the total is unreliable. Borrowed permits are included so that their return does not look like a release
   * by one of the original holders.
   */
  recordHeadRefusal(freePermits: number): number | undefined {
    if (!this.#isFreeCountReliable) return undefined
    this.#canStartRound = this.#admittedCallers.size === 0
    const freeOrBorrowedPermits = [...this.#admittedCallers.keys()].reduce(
      (sum, { permits }) => sum + permits,
      freePermits,
    )
    // If permits were borrowed earlier, a total of 0 is probably a miscount. A borrower is removed from
    // `#admittedCallers` shortly before the store frees its permits, and in between they are counted nowhere.
    return this.#anyRoundStarted && freeOrBorrowedPermits < 1 ? undefined : freeOrBorrowedPermits
  }

  /**
   * Stops tracking the callers that borrowed reserved permits. Otherwise a borrower that never releases would
   * prevent all further borrowing.
   */
  reset(): void {
    if (this.#admittedCallers.size > 0) this.#isFreeCountReliable = false
    this.#admittedCallers.clear()
    this.#canStartRound = this.#anyRoundStarted = false
  }
}
