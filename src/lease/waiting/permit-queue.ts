import type { WakeHint, Topic } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import { defer } from '../../util/defer.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { Sleepers } from '../commands/sleep.js'
import { maybeApplied } from '../commands/failures.js'
import { WakeupSubscription } from './wakeup-subscription.js'
import { Outage, type FailedAttempt, type WakeReason } from './outage.js'
import { Reserver, BackfillRounds, STARVATION_THRESHOLD_MS, type Releasable } from './reserver.js'
import { PollTimer, type PollCause } from './poll-timer.js'

/** The maximum number of concurrent attempts while the number of free permits is unknown. */
const MAX_INITIAL_ATTEMPTS = 64
/**
 * The margin added to the waiting time that a caller reports when it may bypass this process's own
 * reservation. Without the margin, a refresh of the reservation could arrive first, report a longer wait, and
 * block the caller.
 */
const REFRESH_LEAD_MS = 200

/** A call that waits for permits. */
export interface PermitWaiter extends Call<ResolvedWaitOptions> {
  readonly permits: number
}

/** The state of a semaphore according to one reply, and any grant in that reply. */
export interface PermitAvailability {
  readonly free: number
  /** The time until the next permit expires; `Infinity` if none will, undefined if not reported. */
  readonly nextExpiryMs: number | undefined
  /** How many permits exist; undefined if not reported. */
  readonly total?: number | undefined
  /** The grant, if the attempt succeeded. */
  readonly grant?: unknown
  /** Notifies the queue when the granted permits are released or lost. */
  readonly releasable?: Releasable | undefined
}

/** The semaphore that a {@link PermitQueue} waits for. */
export interface PermitQueueConfig {
  readonly runtime: CallRuntime
  readonly displayName: string
  readonly topic: Topic
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers in this process that wait for permits of one semaphore, in arrival order. Until one has to
 * wait, they all try concurrently. After that, the first caller retries on each wake-up, and the reply shows
 * how many permits are free. All callers whose requests fit then try together.
 *
 *     joins ──▶ attempt in flight ──granted──▶ leaves
 *                 │ ▲
 *            busy ▼ │ polls for the queue, or its request fits
 *                asleep ──deadline, signal──▶ leaves
 */
export class PermitQueue {
  readonly #outage: Outage
  readonly #config: PermitQueueConfig
  readonly #clock: CallRuntime['clock']
  readonly #subscription: WakeupSubscription
  readonly #pollTimer: PollTimer
  /** All callers, in arrival order. */
  readonly #callers = new Set<PermitWaiter>()
  readonly #sleepers: Sleepers<PermitWaiter, WakeReason>
  /** The callers with an attempt in flight. */
  readonly #callersInFlight = new Set<PermitWaiter>()
  /** The total permits requested by attempts in flight. */
  #permitsInFlight = 0
  /** The free permits according to the last reply, minus those requested by attempts in flight. */
  #freePermits = 0
  /**
   * Callers whose last attempt went unanswered. They may unknowingly hold permits that others are waiting
   * for.
   */
  readonly #unansweredCallers = new Set<PermitWaiter>()
  /**
   * The caller that is polling despite a live subscription. If that caller gets permits, a release message
   * was probably missed.
   */
  #subscribedPoller: PermitWaiter | undefined
  /** Reserves permits for a head that is being overtaken. Created on first use. */
  #reserver: Reserver | undefined
  readonly #backfillRounds = new BackfillRounds<PermitWaiter>()
  /** Whether a release message has arrived since the head's last reply. */
  #releaseAnnounced = false
  /** How many permits exist, as far as replies have shown. */
  #totalPermits = Infinity

  constructor(config: PermitQueueConfig) {
    const { runtime, displayName, topic } = config
    this.#config = config
    this.#clock = runtime.clock
    this.#outage = new Outage(runtime)
    this.#subscription = new WakeupSubscription({
      pubSub: runtime.commands,
      displayName,
      topic,
      about: 'permits',
      onHint: (hint) => {
        this.#onHint(hint)
      },
    })
    this.#sleepers = new Sleepers(runtime.clock)
    this.#pollTimer = new PollTimer({
      clock: runtime.clock,
      isSubscribed: () => this.#subscription.live,
      sleepers: this.#sleepers,
      onTimer: () => this.#dispatch(),
    })
  }

  /** Appends the caller. Returns true if it may try at once. */
  join(waiter: PermitWaiter): boolean {
    this.#callers.add(waiter)
    const uncontended =
      this.#sleepers.size === 0 &&
      this.#callersInFlight.size < MAX_INITIAL_ATTEMPTS &&
      this.#outage.error === undefined
    // While this queue has reserved permits for its head, a new caller must wait until it is allowed to
    // overtake the head.
    if (!uncontended || this.#reserver?.reservesPermits === true) return false
    this.#beginAttempt(waiter)
    return true
  }

  /** Sleeps until the caller may make an attempt (`turn`), or until its wait ends. */
  waitForTurn(waiter: PermitWaiter): Promise<WakeReason | 'timeout' | 'interrupted'> {
    const turn = this.#sleepers.sleep(waiter, waiter.remainingMs)
    this.#subscription.subscribe()
    this.#dispatch()
    return turn
  }

  /** Removes the caller, and unsubscribes if it was the last one. */
  leave(waiter: PermitWaiter): void {
    const wasReserving = this.#reserver !== undefined && waiter === this.#reservingWaiter
    this.#callers.delete(waiter)
    this.#unansweredCallers.delete(waiter)
    if (wasReserving) {
      this.#reserver?.headChanged()
      this.#backfillRounds.reset()
    }
    // The leaving caller may have used a wake-up for an attempt that is still unanswered, so the next caller
    // must poll.
    if (this.#endAttempt(waiter)) this.#pollTimer.request()
    if (this.#callers.size > 0) {
      this.#dispatch()
      return
    }
    this.#pollTimer.stop()
    this.#subscription.unsubscribe()
    this.#config.onEmpty()
  }

  /** Records a reply and the number of free permits that it reported. */
  recordReply(
    waiter: PermitWaiter,
    { free, total = this.#totalPermits, nextExpiryMs, grant, releasable }: PermitAvailability,
  ): void {
    if (total !== this.#totalPermits) {
      this.#totalPermits = total
      this.#reserver?.headChanged()
    }
    if (releasable !== undefined && this.#backfillRounds.recordGrant(waiter))
      this.#retryAfterRound(waiter, releasable)
    this.#endAttempt(waiter)
    if (waiter === this.#head) {
      if (grant === undefined) this.#recordHeadRefusal(waiter, free)
      this.#releaseAnnounced = false
    } else if (grant !== undefined) this.#pollIfHeadStarves()
    if (waiter === this.#subscribedPoller && grant !== undefined) this.#subscription.checkConnection()
    this.#subscribedPoller = undefined
    this.#outage.recordReply()
    this.#pollTimer.recordReply(nextExpiryMs)
    // The reported count does not yet reflect the attempts still in flight.
    this.#freePermits = free - this.#permitsInFlight
    // Waiters that need more than is left must find out when the next permit expires.
    if (nextExpiryMs === undefined && this.#freePermits > 0 && this.#sleepers.size > 0)
      this.#pollTimer.request()
  }

  /** Backs off after a grant that had expired on arrival, because an immediate retry would expire too. */
  recordLateGrant(waiter: PermitWaiter): void {
    this.#endAttempt(waiter)
    this.#outage.endOutage()
    this.#reserver?.reset()
    this.#pollTimer.backOff(this.#outage)
  }

  /**
   * Records that an attempt failed with an error.
   * @throws the error, if the call should not retry; see {@link Outage.handleFailure}
   */
  recordFailure(failed: FailedAttempt & { readonly call: PermitWaiter }): void {
    if (failed.call === this.#head || failed.call === this.#reservingWaiter) this.#reserver?.reset()
    this.#outage.handleFailure(failed, () => {
      this.#endAttempt(failed.call)
      if (maybeApplied(failed.error)) this.#unansweredCallers.add(failed.call)
      this.#pollTimer.backOff(this.#outage)
      this.#sleepers.wakeAll('give-up', this.#outage.shouldGiveUp)
    })
  }

  /**
   * Ends a wait: throws the abort reason or the last attempt's error, and returns normally if there were
   * merely too few permits.
   */
  throwIfFailed(waiter: PermitWaiter): void {
    this.#outage.throwIfFailed(waiter)
  }

  #beginAttempt(waiter: PermitWaiter): void {
    if (waiter === this.#head) this.#backfillRounds.recordHeadAttempt()
    this.#callersInFlight.add(waiter)
    this.#unansweredCallers.delete(waiter)
    this.#permitsInFlight += waiter.permits
    this.#freePermits -= waiter.permits
    this.#pollTimer.beginPoll()
  }

  #endAttempt(waiter: PermitWaiter): boolean {
    const wasInFlight = this.#callersInFlight.delete(waiter)
    if (wasInFlight) this.#permitsInFlight -= waiter.permits
    this.#backfillRounds.recordAttemptEnd(waiter)
    waiter.inheritWait(0)
    return wasInFlight
  }

  #wake(waiter: PermitWaiter): void {
    this.#beginAttempt(waiter)
    this.#sleepers.wake(waiter, 'turn')
  }

  #dispatch(): void {
    const nowMs = this.#clock.now()
    if (this.#reserver?.reservesPermits === false) this.#backfillRounds.reset()
    if (this.#sleepers.size > 0 && !this.#pollTimer.isBackingOff(nowMs)) {
      if (this.#pollTimer.dueCause !== undefined && !this.#isHeadInFlight())
        this.#wakeFirstToPoll(this.#pollTimer.dueCause)
      // During an outage a single caller probes the engine. Callers with unanswered attempts retry once it
      // replies.
      if (this.#outage.error === undefined)
        for (const waiter of this.#unansweredCallers) if (this.#sleepers.has(waiter)) this.#wake(waiter)
      this.#wakeSatisfiable()
    }
    this.#updateTimer(nowMs)
  }

  /**
   * Whether the head has an attempt in flight. A caller behind it must not poll meanwhile, or it could take
   * permits that were freed just after the head's attempt.
   */
  #isHeadInFlight(): boolean {
    const head = this.#head
    return head !== undefined && this.#callersInFlight.has(head)
  }

  /** Wakes the first sleeping caller, whose attempt shows how many permits are free. */
  #wakeFirstToPoll(cause: PollCause): void {
    const first = this.#firstSleeper()
    if (first === undefined) return
    if (cause !== 'local') publishWakeup(this.#config.runtime, first, cause)
    this.#subscribedPoller = cause === 'poll' && this.#subscription.live ? first : undefined
    this.#wake(first)
  }

  /**
   * Wakes, in order, the callers whose requests fit the free permits. A caller may overtake a larger request
   * that has a reservation only when {@link BackfillRounds} allows it.
   */
  #wakeSatisfiable(): void {
    let overtakenWaiter: PermitWaiter | undefined
    for (const waiter of this.#callers) {
      if (this.#freePermits < 1) return
      if (!this.#sleepers.has(waiter)) continue
      if (waiter.permits <= this.#freePermits) {
        if (overtakenWaiter !== undefined) {
          this.#backfillRounds.admit(waiter)
          waiter.inheritWait(overtakenWaiter.waitedMs + REFRESH_LEAD_MS)
        }
        this.#wake(waiter)
      } else if (
        overtakenWaiter === undefined &&
        waiter.permits <= this.#totalPermits &&
        this.#reserver?.reservesPermits
      ) {
        if (!this.#backfillRounds.canStart) return
        overtakenWaiter = waiter
      }
    }
  }

  /**
   * Makes the head retry once all the callers that were allowed to overtake it have released their permits.
   * See {@link BackfillRounds}.
   */
  #retryAfterRound(admittedCaller: PermitWaiter, releasable: Releasable): void {
    releasable.onceEnded(() => {
      // The attempt must follow the release, which is sent later in this tick.
      defer(() => {
        if (!this.#backfillRounds.recordRelease(admittedCaller)) return
        this.#pollTimer.request()
        this.#dispatch()
      })
    })
  }

  /**
   * Records that the head was refused. A semaphore's replies do not identify the holders, so the head counts
   * as overtaken if permits were released since its last refusal, or if it has waited long without a
   * subscription.
   */
  #recordHeadRefusal(head: PermitWaiter, free: number): void {
    const { runtime, topic } = this.#config
    const wasOvertaken =
      this.#releaseAnnounced || (!this.#subscription.live && head.waitedMs >= STARVATION_THRESHOLD_MS)
    const freeWithoutRound = this.#backfillRounds.recordHeadRefusal(free)
    if (freeWithoutRound !== undefined) this.#reserver?.recordProgress(freeWithoutRound)
    if (!wasOvertaken) return
    this.#reserver ??= new Reserver({
      runtime,
      family: topic.family,
      name: topic.name,
      head: () => this.#reservingWaiter,
      subscribed: () => this.#subscription.live,
      retry: () => {
        this.#pollTimer.request()
        this.#dispatch()
      },
    })
    this.#reserver.recordOvertaken()
  }

  /**
   * Requests a poll for a starving head that has no subscription. Each reply postpones the next poll, so a
   * stream of overtaking callers would otherwise keep the head asleep.
   */
  #pollIfHeadStarves(): void {
    if (this.#subscription.live || this.#reserver?.reservesPermits === true) return
    if ((this.#head?.waitedMs ?? 0) >= STARVATION_THRESHOLD_MS) this.#pollTimer.request()
  }

  get #head(): PermitWaiter | undefined {
    const [head] = this.#callers
    return head
  }

  /**
   * The caller to reserve for: the first whose request does not exceed the total. A larger request would
   * block others in vain.
   */
  get #reservingWaiter(): PermitWaiter | undefined {
    for (const waiter of this.#callers) if (waiter.permits <= this.#totalPermits) return waiter
    return undefined
  }

  #firstSleeper(): PermitWaiter | undefined {
    for (const waiter of this.#callers) if (this.#sleepers.has(waiter)) return waiter
    return undefined
  }

  /** Runs the poll timer only while callers sleep and no attempt is in flight. */
  #updateTimer(nowMs: number): void {
    // No timer is needed while attempts are in flight: `#dispatch` runs again when each attempt ends.
    if (this.#sleepers.size === 0 || this.#callersInFlight.size > 0) this.#pollTimer.stop()
    else this.#pollTimer.start(nowMs)
  }

  #onHint(hint: WakeHint): void {
    this.#subscribedPoller = undefined
    this.#releaseAnnounced ||= hint === 'one' || hint === 'all'
    this.#pollTimer.recordHint(hint)
    this.#dispatch()
  }
}
