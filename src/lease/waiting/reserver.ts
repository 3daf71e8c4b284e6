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
/** How often a starving caller tries to take over a reservation from a caller that has waited longer. */
const CHALLENGE_INTERVAL_MS = 500
/**
 * After a caller has held or competed for a reservation this long, it sends its reservation command less
 * often, because the current holder is probably a long-running job.
 */
const SLOW_AFTER_MS = 5_000
const SLOW_INTERVAL_MS = 1_000
/**
 * The shortest retry delay of a caller that has the reservation. It is short because a released lock stays
 * idle until that caller retries.
 */
const MIN_RETRY_MS = 20
/** The initial time for which a reservation may block other callers while no holder releases. */
const INITIAL_STALL_TIMEOUT_MS = 1_000
/** The upper limit for the stall timeout while there is no evidence that holders ever release. */
const MAX_STALL_WITHOUT_TURNOVER_MS = 5_000

/** Returns the wait time that an attempt reports, which the engine compares with any reservation. */
export function waitedMsOf({ options, parent, startedMs, inheritedWaitMs }: Call, nowMs: number): number {
  if (options.waitTimeMs === 0) return SINGLE_ATTEMPT
  return Math.floor(Math.max(inheritedWaitMs, parent?.waitedMs ?? nowMs - startedMs))
}

/** The caller for which a local queue reserves: when it began to wait, and how many permits it needs. */
export interface ReservingWaiter {
  readonly startedMs: number
  readonly permits: number
}

/** The object that a {@link Reserver} reserves, and its access to the local queue. */
export interface ReserverConfig {
  readonly runtime: Pick<CallRuntime, 'clock' | 'settings' | 'commands' | 'compensations' | 'newOwner'>
  readonly family: Topic['family']
  readonly name: string
  /** The queue's first caller; undefined if there is none, or if it never reserves. */
  readonly head: () => ReservingWaiter | undefined
  /** Whether releases are being announced to the queue. */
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
  #id: string | undefined
  #overtakenAtMs = -Infinity
  #behindReaders = false
  /** The last command; undefined while idle. */
  #lastCommand: { readonly operation: ReservationSet; readonly atMs: number; answered: boolean } | undefined
  /** When the store confirmed this queue's reservation; undefined while the queue has none. */
  #reservedAtMs: number | undefined
  /** When the first caller first requested the reservation. */
  #beganAtMs: number | undefined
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
    // The previous reservation may have just ended, so request the reservation at once.
    this.#update(this.#reservedAtMs === undefined)
  }

  /**
   * Records whether readers block the waiting writer. Such a writer counts as overtaken, because it cannot
   * see new readers arrive.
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
    this.#beganAtMs = undefined
    this.#update(false)
  }

  /** Ends the reservation after a failed attempt: a caller that cannot take the object must not block others. */
  reset(): void {
    this.#overtakenAtMs = -Infinity
    this.#behindReaders = false
    this.headChanged()
  }

  #update(challenge: boolean): void {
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
      this.#refresh({ waitedMs, permits: this.#permitsToReserve(head, nowMs) }, nowMs, challenge)
      return
    }
    this.#cancelReservation()
    if (wasOvertaken) this.#startTimer(nowMs, STARVATION_THRESHOLD_MS - waitedMs)
  }

  /**
   * Returns the `permits` value to send. A suspended reservation stays in the store, with 0 or a negative
   * value, so that only a smaller request can replace it.
   */
  #permitsToReserve({ permits }: ReservingWaiter, nowMs: number): number {
    const isOurs = this.#reservedAtMs !== undefined
    if (permits === 1 || (!isOurs && this.#stallDetector === undefined)) return permits
    const isWriter = permits === ALL_PERMITS
    this.#stallDetector ??= new StallDetector(
      nowMs,
      this.#config.runtime.settings.lockWatchdogTimeout,
      isWriter,
    )
    this.#stallDetector.excludeDisplacedTime(nowMs, isOurs)
    if (!this.#stallDetector.isSuspended(nowMs, this.#overtakenAtMs)) return permits
    // A writer admits readers again, but stays ahead of later writers.
    if (isWriter) return 1
    return this.#stallDetector.allowsSmallerReservations(nowMs) ? -permits : 0
  }

  #refresh(request: Pick<ReservationSet, 'waitedMs' | 'permits'>, nowMs: number, challenge: boolean): void {
    const command = this.#lastCommand
    const reservedAtMs = this.#reservedAtMs
    const intervalMs = this.#intervalMs(nowMs)
    // After a change of head, the stored wait of the previous head would block the new one, so resend at
    // once.
    const isOutdated =
      command === undefined ||
      request.waitedMs < command.operation.waitedMs ||
      request.permits !== command.operation.permits
    if (isOutdated || (command.answered && (challenge || nowMs >= command.atMs + intervalMs)))
      this.#send(request, nowMs)
    const dueMs = (this.#lastCommand?.atMs ?? nowMs) + intervalMs - nowMs
    const retryMs = reservedAtMs === undefined ? Infinity : Math.max(MIN_RETRY_MS, (nowMs - reservedAtMs) / 2)
    this.#startTimer(nowMs, Math.min(dueMs > 0 ? dueMs : intervalMs, retryMs))
  }

  #intervalMs(nowMs: number): number {
    this.#beganAtMs ??= nowMs
    if (nowMs - this.#beganAtMs >= SLOW_AFTER_MS) return SLOW_INTERVAL_MS
    return this.#reservedAtMs === undefined ? CHALLENGE_INTERVAL_MS : REFRESH_INTERVAL_MS
  }

  #send(request: Pick<ReservationSet, 'waitedMs' | 'permits'>, nowMs: number): void {
    const { runtime, family, name } = this.#config
    const id = (this.#id ??= runtime.newOwner())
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
    const settle = (isOurs: boolean): void => {
      command.answered = true
      if (this.#lastCommand !== command || isOurs === (this.#reservedAtMs !== undefined)) return
      this.#reservedAtMs = isOurs ? runtime.clock.now() : undefined
      // Keep the stall detector. Waiters with high latency can keep replacing each other's reservation, and
      // each of them must still suspend its reservation after a stall.
      this.#update(false)
    }
    const deadlineMs = nowMs + runtime.commands.timeoutMs
    runtime.commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false }).then(
      ({ outcome }) => {
        settle(outcome === 'ours')
      },
      // The reservation is advisory, and the caller's own attempts report any outage.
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
   * Sets the timer unless it would fire earlier anyway, so that a busy queue does not create one per caller.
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
    // Writers and large requests also poll: stall detection needs the holders' progress, which no message
    // shows.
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
  /** When the suspension began; undefined while holding back. */
  #stalledAtMs: number | undefined
  #holdingBackSinceMs: number
  /** When another waiter was last seen to have the reservation; undefined while this queue has it. */
  #displacedAtMs: number | undefined
  #maxFreePermits = 0
  /**
   * Whether slow holders are known to release eventually. A permit count alone does not distinguish them from
   * one long job.
   */
  #turnoverSeen: boolean

  /**
   * `repliesNameHolders` is true if the engine's replies identify the holder. Being overtaken then proves
   * that the previous holder has released.
   */
  constructor(nowMs: number, maxTimeoutMs: number, repliesNameHolders: boolean) {
    this.#maxTimeoutMs = Math.max(maxTimeoutMs, MAX_STALL_WITHOUT_TURNOVER_MS)
    this.#turnoverSeen = repliesNameHolders
    this.#holdingBackSinceMs = nowMs
    this.#phaseEndMs = nowMs + INITIAL_STALL_TIMEOUT_MS
  }

  recordProgress(nowMs: number, free: number | undefined): void {
    if (this.#stalledAtMs !== undefined || this.#displacedAtMs !== undefined) return
    // Only a new maximum of free permits is progress, because clients that ignore reservations make the count
    // go up and down. With no free permit, the reservation blocks no caller, so it need not time out.
    if (free !== undefined && free > 0 && free <= this.#maxFreePermits) return
    this.#turnoverSeen ||= (free ?? 0) > 0 && nowMs - this.#holdingBackSinceMs > INITIAL_STALL_TIMEOUT_MS
    this.#maxFreePermits = Math.max(this.#maxFreePermits, free ?? 0)
    this.#phaseEndMs = nowMs + this.#timeoutMs
  }

  /** Pauses the stall timeout while another waiter has the reservation. */
  excludeDisplacedTime(nowMs: number, isOurs: boolean): void {
    const displacedMs = this.#stalledAtMs === undefined ? nowMs - (this.#displacedAtMs ?? nowMs) : 0
    this.#phaseEndMs += displacedMs
    this.#holdingBackSinceMs += displacedMs
    this.#displacedAtMs = isOurs ? undefined : nowMs
  }

  /**
   * Whether smaller requests may take over the suspended reservation. They may not at the start of a
   * suspension, so that the callers that were blocked can acquire first.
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
        this.#turnoverSeen ? this.#maxTimeoutMs : MAX_STALL_WITHOUT_TURNOVER_MS,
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
   * Whether the large request's reply will show a reliable count of free permits: no admitted caller has
   * tried or released since that attempt began.
   */
  #countIsReliable = true
  /** Whether any round has started, which shows that the reservation holds back free permits. */
  #anyRoundStarted = false

  /** Whether a round may begin. */
  get canStart(): boolean {
    return this.#canStart && this.#admittedCallers.size === 0
  }

  /** Adds a caller to the round. */
  admit(waiter: W): void {
    this.#admittedCallers.set(waiter, 'trying')
    this.#canStart = this.#countIsReliable = false
    this.#anyRoundStarted = true
  }

  /** Records that a caller got its permits. Returns whether that caller was admitted in the current round. */
  recordGrant(waiter: W): boolean {
    if (!this.#admittedCallers.has(waiter)) return false
    this.#admittedCallers.set(waiter, 'holding')
    return true
  }

  /** Records the end of an attempt. A caller that got no permits leaves the round. */
  recordAttemptEnd(waiter: W): void {
    if (this.#admittedCallers.get(waiter) === 'trying') this.#admittedCallers.delete(waiter)
  }

  /**
   * Records that an admitted caller has released or lost its permits. Returns whether that ends the round.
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
   * Records a refusal of the large request. Returns how many permits would be free without the round, or
   * undefined if the reply does not show that. If a round's releases counted as progress, the reservation
   * would never be suspended.
   */
  recordHeadRefusal(free: number): number | undefined {
    if (!this.#countIsReliable) return undefined
    this.#canStart = this.#admittedCallers.size === 0
    const total = [...this.#admittedCallers.keys()].reduce((sum, { permits }) => sum + permits, free)
    // A lease ends locally a little before the store frees its permits.
    return this.#anyRoundStarted && total < 1 ? undefined : total
  }

  /**
   * Ends the round and stops tracking its callers, so that a caller that never releases cannot prevent later
   * rounds.
   */
  reset(): void {
    if (this.#admittedCallers.size > 0) this.#countIsReliable = false
    this.#admittedCallers.clear()
    this.#canStart = this.#anyRoundStarted = false
  }
}
