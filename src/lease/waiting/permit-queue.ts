import type { Hint, Topic } from '../../engine/engine.js'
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
/** A refresh of the reservation can overtake an attempt that was sent up to this much earlier. */
const REFRESH_LEAD_MS = 200

/** One caller in the queue. */
export interface PermitWaiter extends Call<ResolvedWaitOptions> {
  readonly permits: number
}

/** The free permits, according to a reply of the engine. */
export interface PermitAvailability {
  readonly free: number
  /** The time until the next permit expires; `Infinity` if none will, undefined if not reported. */
  readonly nextExpiryMs: number | undefined
  /** How many permits exist; undefined if not reported. */
  readonly total?: number | undefined
  /** What was granted, if anything was. */
  readonly grant?: unknown
  /** Reports the end of the grant. */
  readonly releasable?: Releasable | undefined
}

/** What a queue works with. */
export interface PermitQueueConfig {
  readonly runtime: CallRuntime
  readonly displayName: string
  readonly topic: Topic
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that want permits of one semaphore, in arrival order. Until one has to wait,
 * they all try concurrently. After that the first caller retries on each hint, and the reply shows how many
 * permits are free. All callers whose requests fit then try together.
 *
 *     comes ──▶ trying ──granted──▶ leaves
 *                 │ ▲
 *            busy ▼ │ looks, or fits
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
  readonly #inFlight = new Set<PermitWaiter>()
  /** The total permits requested by attempts in flight. */
  #permitsInFlight = 0
  /** The free permits according to the last reply, minus those requested by attempts in flight. */
  #free = 0
  /**
   * Callers whose last attempt went unanswered. They may unknowingly hold permits that others are waiting
   * for.
   */
  readonly #unsure = new Set<PermitWaiter>()
  /** The caller that is polling despite a live subscription. A grant to it suggests a missed message. */
  #subscribedPoller: PermitWaiter | undefined
  /** Reserves permits for a head that is being overtaken. Created on first use. */
  #reserver: Reserver | undefined
  readonly #rounds = new BackfillRounds<PermitWaiter>()
  /** A release was announced since the head's last reply. */
  #releaseAnnounced = false
  /** How many permits exist, as far as replies have shown. */
  #total = Infinity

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
      this.#inFlight.size < MAX_INITIAL_ATTEMPTS &&
      this.#outage.error === undefined
    // Under the queue's own reservation, a new caller waits for the next round.
    if (!uncontended || this.#reserver?.reservesPermits === true) return false
    this.#beginAttempt(waiter)
    return true
  }

  /** Sleeps until the caller may try (`mine`), or its waiting is over. */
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
    this.#unsure.delete(waiter)
    if (wasReserving) {
      this.#reserver?.headChanged()
      this.#rounds.reset()
    }
    // The unanswered attempt may have consumed a hint, so the next caller must check.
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
    { free, total = this.#total, nextExpiryMs, grant, releasable }: PermitAvailability,
  ): void {
    if (total !== this.#total) {
      this.#total = total
      this.#reserver?.headChanged()
    }
    if (releasable !== undefined && this.#rounds.recordGrant(waiter))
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
    this.#free = free - this.#permitsInFlight
    // Waiters that need more than is left must find out when the next permit expires.
    if (nextExpiryMs === undefined && this.#free > 0 && this.#sleepers.size > 0) this.#pollTimer.request()
  }

  /** Backs off after a grant that had expired on arrival, because an immediate retry would too. */
  recordLateGrant(waiter: PermitWaiter): void {
    this.#endAttempt(waiter)
    this.#outage.endOutage()
    this.#reserver?.reset()
    this.#pollTimer.backOff(this.#outage)
  }

  /** An attempt was not served. @throws as {@link Outage.handleFailure} */
  recordFailure(failed: FailedAttempt & { readonly call: PermitWaiter }): void {
    if (failed.call === this.#head || failed.call === this.#reservingWaiter) this.#reserver?.reset()
    this.#outage.handleFailure(failed, () => {
      this.#endAttempt(failed.call)
      if (maybeApplied(failed.error)) this.#unsure.add(failed.call)
      this.#pollTimer.backOff(this.#outage)
      this.#sleepers.wakeAll('give-up', this.#outage.shouldGiveUp)
    })
  }

  /** Called when a call's wait has ended. @throws as {@link Outage.throwIfFailed} */
  throwIfFailed(waiter: PermitWaiter): void {
    this.#outage.throwIfFailed(waiter)
  }

  #beginAttempt(waiter: PermitWaiter): void {
    if (waiter === this.#head) this.#rounds.recordHeadAttempt()
    this.#inFlight.add(waiter)
    this.#unsure.delete(waiter)
    this.#permitsInFlight += waiter.permits
    this.#free -= waiter.permits
    this.#pollTimer.beginPoll()
  }

  #endAttempt(waiter: PermitWaiter): boolean {
    const wasInFlight = this.#inFlight.delete(waiter)
    if (wasInFlight) this.#permitsInFlight -= waiter.permits
    this.#rounds.recordAttemptEnd(waiter)
    waiter.inheritWait(0)
    return wasInFlight
  }

  #wake(waiter: PermitWaiter): void {
    this.#beginAttempt(waiter)
    this.#sleepers.wake(waiter, 'turn')
  }

  #dispatch(): void {
    const nowMs = this.#clock.now()
    if (this.#reserver?.reservesPermits === false) this.#rounds.reset()
    if (this.#sleepers.size > 0 && !this.#pollTimer.isBackingOff(nowMs)) {
      if (this.#pollTimer.dueCause !== undefined && !this.#isHeadInFlight())
        this.#wakeFirstToPoll(this.#pollTimer.dueCause)
      // During an outage a single caller probes the engine. The unsure callers retry once it has answered.
      if (this.#outage.error === undefined)
        for (const waiter of this.#unsure) if (this.#sleepers.has(waiter)) this.#wake(waiter)
      this.#wakeSatisfiable()
    }
    this.#updateTimer(nowMs)
  }

  /**
   * Whether the head has an attempt in flight. A caller behind it must not check meanwhile, or it could take
   * permits that were freed just after the head's attempt.
   */
  #isHeadInFlight(): boolean {
    const head = this.#head
    return head !== undefined && this.#inFlight.has(head)
  }

  /** Wakes the first sleeping caller, whose attempt shows how many permits are free. */
  #wakeFirstToPoll(cause: PollCause): void {
    const first = this.#firstSleeper()
    if (first === undefined) return
    if (cause !== 'local') publishWakeup(this.#config.runtime, first, cause)
    this.#subscribedPoller = cause === 'poll' && this.#subscription.live ? first : undefined
    this.#wake(first)
  }

  /** Wakes the callers whose requests fit, in order. They overtake a reserving request only in rounds. */
  #wakeSatisfiable(): void {
    let overtaken: PermitWaiter | undefined
    for (const waiter of this.#callers) {
      if (this.#free < 1) return
      if (!this.#sleepers.has(waiter)) continue
      if (waiter.permits <= this.#free) {
        if (overtaken !== undefined) {
          this.#rounds.admit(waiter)
          waiter.inheritWait(overtaken.waitedMs + REFRESH_LEAD_MS)
        }
        this.#wake(waiter)
      } else if (
        overtaken === undefined &&
        waiter.permits <= this.#total &&
        this.#reserver?.reservesPermits
      ) {
        if (!this.#rounds.canStart) return
        overtaken = waiter
      }
    }
  }

  /** Makes the head retry when the last member of a round releases. */
  #retryAfterRound(member: PermitWaiter, releasable: Releasable): void {
    releasable.onceEnded(() => {
      // The attempt must follow the release, which is sent later in this turn.
      defer(() => {
        if (!this.#rounds.recordRelease(member)) return
        this.#pollTimer.request()
        this.#dispatch()
      })
    })
  }

  /**
   * Handles a refusal of the head. Replies name no holders, so it counts as overtaken if permits were released
   * since its last refusal, or if it has waited for long and would not have been notified of that.
   */
  #recordHeadRefusal(head: PermitWaiter, free: number): void {
    const { runtime, topic } = this.#config
    const overtaken =
      this.#releaseAnnounced || (!this.#subscription.live && head.waitedMs >= STARVATION_THRESHOLD_MS)
    const freeWithoutRound = this.#rounds.recordHeadRefusal(free)
    if (freeWithoutRound !== undefined) this.#reserver?.recordProgress(freeWithoutRound)
    if (!overtaken) return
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

  /** Each reply postpones the next poll, so without messages a stream of overtakers would keep the head asleep. */
  #pollIfHeadStarves(): void {
    if (this.#subscription.live || this.#reserver?.reservesPermits === true) return
    if ((this.#head?.waitedMs ?? 0) >= STARVATION_THRESHOLD_MS) this.#pollTimer.request()
  }

  get #head(): PermitWaiter | undefined {
    const [head] = this.#callers
    return head
  }

  /** The first caller that can be served. A request for more permits than exist would block others in vain. */
  get #reservingWaiter(): PermitWaiter | undefined {
    for (const waiter of this.#callers) if (waiter.permits <= this.#total) return waiter
    return undefined
  }

  #firstSleeper(): PermitWaiter | undefined {
    for (const waiter of this.#callers) if (this.#sleepers.has(waiter)) return waiter
    return undefined
  }

  /** Sets the timer for what comes next if nothing else happens. */
  #updateTimer(nowMs: number): void {
    // No timer is needed while attempts are in flight: each one ends in another dispatch.
    if (this.#sleepers.size === 0 || this.#inFlight.size > 0) this.#pollTimer.stop()
    else this.#pollTimer.start(nowMs)
  }

  #onHint(hint: Hint): void {
    this.#subscribedPoller = undefined
    this.#releaseAnnounced ||= hint === 'one' || hint === 'all'
    this.#pollTimer.recordHint(hint)
    this.#dispatch()
  }
}
