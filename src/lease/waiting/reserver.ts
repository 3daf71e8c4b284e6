import type { Timer } from '../../util/clock.js'
import { newDelivery, type Topic } from '../../engine/engine.js'
import { ALL_PERMITS, SINGLE_ATTEMPT, type ReservationSet } from '../../engine/operations/reservation.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'

/** A caller that has been overtaken makes a reservation once it has waited this long. */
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
 * How often a starving caller requests the reservation while another caller, which has waited longer, has it.
 */
const TAKEOVER_INTERVAL_MS = 500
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
/** The initial time for which a reservation may block other callers while no holder releases. */
const INITIAL_STALL_TIMEOUT_MS = 1_000
/**
 * The longest time for which a reservation may block other callers without progress, as long as no holder has
 * been seen to release.
 */
const MAX_STALL_WITHOUT_TURNOVER_MS = 5_000

/**
 * Returns the waiting time that an attempt sends to the engine. If another caller has reserved the lock, the
 * engine compares the two waiting times to decide which caller goes first.
 */
export function waitedMsOf({ options, parent, startedMs, inheritedWaitMs }: Call, nowMs: number): number {
  if (options.waitTimeMs === 0) return SINGLE_ATTEMPT
  return Math.floor(Math.max(inheritedWaitMs, parent?.waitedMs ?? nowMs - startedMs))
}

/** The caller for which a local queue reserves: when it began to wait, and how many permits it needs. */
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
  #behindReaders = false
  /** The last reservation command that was sent. Undefined while no reservation is requested. */
  #lastCommand: { readonly operation: ReservationSet; readonly atMs: number; answered: boolean } | undefined
  /** When the store confirmed this queue's reservation; undefined while the queue has none. */
  #reservedAtMs: number | undefined
  /** When the first caller first requested the reservation. */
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
    // If this queue has no reservation yet, request one at once. The caller that was just served may have
    // given up its reservation.
    this.#update(this.#reservedAtMs === undefined)
  }

  /**
   * Records whether the first caller is a writer that is blocked by readers. Such a writer is always treated
   * as overtaken, because it cannot detect whether new readers keep arriving.
   */
  setBehindReaders(behindReaders: boolean): void {
    if (behindReaders === this.#behindReaders) return
    this.#behindReaders = behindReaders
    this.#update(false)
  }

  /** Records that a holder has released. For a semaphore, `free` is the number of free permits. */
  recordProgress(free?: number): void {
    this.#stallDetector?.recordProgress(this.#config.runtime.clock.now(), free)
  }

  /** Updates the reservation after the queue's first caller has changed or left. */
  headChanged(): void {
    this.#stallDetector = undefined
    this.#firstRequestedAtMs = undefined
    this.#update(false)
  }

  /** Ends the reservation after a failed attempt: a caller that cannot take the object must not block others. */
  reset(): void {
    this.#overtakenAtMs = -Infinity
    this.#behindReaders = false
    this.headChanged()
  }

  #update(requestImmediately: boolean): void {
    const head = this.#config.head()
    if (head === undefined) {
      this.#cancelReservation()
      this.#stopTimer()
      return
    }
    const nowMs = this.#config.runtime.clock.now()
    const waitedMs = Math.floor(nowMs - head.startedMs)
    const wasOvertaken = this.#behindReaders || this.#overtakenAtMs >= head.startedMs
    if (wasOvertaken && waitedMs >= STARVATION_THRESHOLD_MS) {
      this.#refresh({ waitedMs, permits: this.#permitsToReserve(head, nowMs) }, nowMs, requestImmediately)
      return
    }
    this.#cancelReservation()
    if (wasOvertaken) this.#startTimer(nowMs, STARVATION_THRESHOLD_MS - waitedMs)
  }

  /**
   * Returns the `permits` value for the reservation command. Normally this is the number of permits that the
   * caller needs. While the reservation is suspended to let other callers through, the value is 1 for a
   * writer, and 0 or negative for a semaphore. A negative value lets only a smaller request replace the
   * reservation.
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

  #refresh(
    request: Pick<ReservationSet, 'waitedMs' | 'permits'>,
    nowMs: number,
    requestImmediately: boolean,
  ): void {
    const command = this.#lastCommand
    const reservedAtMs = this.#reservedAtMs
    const intervalMs = this.#intervalMs(nowMs)
    // Resend at once if the request has changed. In particular, the store may still have the longer waiting
    // time of the previous first caller, which would block the new one.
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

  #intervalMs(nowMs: number): number {
    this.#firstRequestedAtMs ??= nowMs
    if (nowMs - this.#firstRequestedAtMs >= SLOW_REFRESH_AFTER_MS) return SLOW_REFRESH_INTERVAL_MS
    return this.#reservedAtMs === undefined ? TAKEOVER_INTERVAL_MS : REFRESH_INTERVAL_MS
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
    const settle = (hasReservation: boolean): void => {
      command.answered = true
      if (this.#lastCommand !== command || hasReservation === (this.#reservedAtMs !== undefined)) return
      this.#reservedAtMs = hasReservation ? runtime.clock.now() : undefined
      // Update the reservation without resetting the stall detector. Waiters with high latency can keep
      // replacing each other's reservation, and a reset each time would hide a stall.
      this.#update(false)
    }
    const deadlineMs = nowMs + runtime.commands.timeoutMs
    runtime.commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false }).then(
      ({ outcome }) => {
        settle(outcome === 'ours')
      },
      // Treat a failure as not having the reservation. The caller's own acquire attempts report any outage.
      () => {
        settle(false)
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
  #startTimer(nowMs: number, ms: number): void {
    if (this.#timerAtMs <= nowMs + ms) return
    this.#stopTimer()
    this.#timerAtMs = nowMs + ms
    this.#timer = this.#config.runtime.clock.setTimer(this.#onTimer, Math.ceil(ms), false)
  }

  #stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#timerAtMs = Infinity
  }

  readonly #onTimer = (): void => {
    this.#stopTimer()
    this.#update(false)
    if (this.#reservedAtMs === undefined) return
    const { head, subscribed, retry } = this.#config
    // Retry if no notifications arrive. Writers and requests for several permits always retry, because only a
    // reply shows whether the current holders are making progress.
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
  readonly #maxTimeoutMs: number
  #timeoutMs = INITIAL_STALL_TIMEOUT_MS
  #phaseEndMs: number
  /** When the reservation was suspended. Undefined while the reservation is blocking other callers. */
  #stalledAtMs: number | undefined
  #holdingBackSinceMs: number
  /** When another waiter was last seen to have the reservation; undefined while this queue has it. */
  #lostReservationAtMs: number | undefined
  #maxFreePermits = 0
  /**
   * Whether holders have been seen to release, even if slowly. If so, the stall timeout may grow longer,
   * because waiting is likely to succeed.
   */
  #hasSeenHoldersRelease: boolean

  /**
   * `repliesNameHolders` is true if the engine's replies identify the holder. Being overtaken then proves
   * that the previous holder has released.
   */
  constructor(nowMs: number, maxTimeoutMs: number, repliesNameHolders: boolean) {
    this.#maxTimeoutMs = Math.max(maxTimeoutMs, MAX_STALL_WITHOUT_TURNOVER_MS)
    this.#hasSeenHoldersRelease = repliesNameHolders
    this.#holdingBackSinceMs = nowMs
    this.#phaseEndMs = nowMs + INITIAL_STALL_TIMEOUT_MS
  }

  recordProgress(nowMs: number, free: number | undefined): void {
    if (this.#stalledAtMs !== undefined || this.#lostReservationAtMs !== undefined) return
    // Count only a new maximum of free permits as progress, because clients that ignore reservations make the
    // number go up and down. Zero free permits also restarts the timeout, because the reservation then blocks
    // no caller.
    if (free !== undefined && free > 0 && free <= this.#maxFreePermits) return
    this.#hasSeenHoldersRelease ||=
      (free ?? 0) > 0 && nowMs - this.#holdingBackSinceMs > INITIAL_STALL_TIMEOUT_MS
    this.#maxFreePermits = Math.max(this.#maxFreePermits, free ?? 0)
    this.#phaseEndMs = nowMs + this.#timeoutMs
  }

  /** Pauses the stall timeout while another waiter has the reservation. */
  excludeDisplacedTime(nowMs: number, hasReservation: boolean): void {
    const displacedMs = this.#stalledAtMs === undefined ? nowMs - (this.#lostReservationAtMs ?? nowMs) : 0
    this.#phaseEndMs += displacedMs
    this.#holdingBackSinceMs += displacedMs
    this.#lostReservationAtMs = hasReservation ? undefined : nowMs
  }

  /**
   * Whether a smaller request may replace the suspended reservation. This is not allowed at the start of a
   * suspension, so that the callers that the reservation blocked can acquire first.
   */
  allowsSmallerReservations(nowMs: number): boolean {
    return nowMs >= (this.#stalledAtMs ?? Infinity) + INITIAL_STALL_TIMEOUT_MS
  }

  /** Advances the state machine to `nowMs`, and returns whether the reservation is suspended. */
  isSuspended(nowMs: number, overtakenAtMs: number): boolean {
    if (nowMs < this.#phaseEndMs) return this.#stalledAtMs !== undefined
    if (this.#stalledAtMs === undefined) this.#stalledAtMs = nowMs
    else if (overtakenAtMs < this.#stalledAtMs) return true
    else {
      this.#stalledAtMs = undefined
      this.#holdingBackSinceMs = nowMs
      this.#maxFreePermits = 0
      this.#timeoutMs = Math.min(
        2 * this.#timeoutMs,
        this.#hasSeenHoldersRelease ? this.#maxTimeoutMs : MAX_STALL_WITHOUT_TURNOVER_MS,
      )
    }
    this.#phaseEndMs = nowMs + this.#timeoutMs
    return this.#stalledAtMs !== undefined
  }
}

/** A grant that can notify a queue when it is released or lost. */
export interface Releasable {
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
   * The small requests that were admitted in the current round. Each stays here until it is refused or
   * releases its permits.
   */
  readonly #admittedCallers = new Map<W, 'trying' | 'holding'>()
  #canStart = false
  /**
   * Whether the reply to the large request's attempt will show a reliable number of free permits. It is
   * unreliable if a small request was acquiring or releasing permits at the same time.
   */
  #countIsReliable = true
  /**
   * Whether any small request has been allowed to go ahead. If so, permits have been free while the
   * reservation was in place.
   */
  #anyRoundStarted = false

  /** Whether a new batch of small requests may go ahead of the large request. */
  get canStart(): boolean {
    return this.#canStart && this.#admittedCallers.size === 0
  }

  /** Records that a small request is allowed to go ahead of the large request. */
  admit(waiter: W): void {
    this.#admittedCallers.set(waiter, 'trying')
    this.#canStart = this.#countIsReliable = false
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
    this.#countIsReliable = false
    return this.#admittedCallers.size === 0
  }

  /** Records that the large request begins an attempt. */
  recordHeadAttempt(): void {
    this.#canStart = false
    this.#countIsReliable = ![...this.#admittedCallers.values()].includes('trying')
  }

  /**
   * Records that the large request did not get its permits. Returns the number of free permits plus those
   * that the admitted small requests hold, or undefined if that number is unreliable. Adding them keeps the
   * releases of small requests from counting as progress, which would hide a stall.
   */
  recordHeadRefusal(free: number): number | undefined {
    if (!this.#countIsReliable) return undefined
    this.#canStart = this.#admittedCallers.size === 0
    const total = [...this.#admittedCallers.keys()].reduce((sum, { permits }) => sum + permits, free)
    // Treat a total of 0 as unreliable. A small request's lease ends locally shortly before the store frees
    // its permits, so the count may be too low.
    return this.#anyRoundStarted && total < 1 ? undefined : total
  }

  /**
   * Forgets the small requests that went ahead, so that one that never releases cannot keep later ones from
   * being admitted.
   */
  reset(): void {
    if (this.#admittedCallers.size > 0) this.#countIsReliable = false
    this.#admittedCallers.clear()
    this.#canStart = this.#anyRoundStarted = false
  }
}
