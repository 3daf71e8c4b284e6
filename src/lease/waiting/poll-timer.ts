import type { Clock, Timer } from '../../util/clock.js'
import type { WakeupEvent } from '../../diagnostics.js'
import type { Hint } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import type { Call } from '../commands/call.js'
import { DEFAULT_MAX_POLL_MS, PollSchedule, type ScheduledPoll } from './poll-schedule.js'
import type { Outage } from './outage.js'

/**
 * Why a queue has to check the engine. A `local` cause lies in this process and publishes no `wakeup` event.
 */
export type PollCause = WakeupEvent['cause'] | 'local'

/** What a {@link PollTimer} works with. */
export interface PollTimerDependencies {
  readonly clock: Clock
  /** Whether messages are being delivered. */
  readonly isSubscribed: () => boolean
  /** The calls that sleep: the shortest `pollInterval` among them counts. */
  readonly sleepers: Iterable<Call<ResolvedWaitOptions>>
  /** Called when the timer fires. */
  readonly onTimer: () => void
}

/**
 * Runs a {@link PollSchedule} for a queue whose callers all sleep, as with semaphores and latches. It tracks
 * whether a check is due and why, and keeps one timer for the next. A lock queue needs no such timer, because
 * its head sleeps until the planned time.
 */
export class PollTimer {
  readonly #dependencies: PollTimerDependencies
  readonly #schedule: PollSchedule
  #dueCause: PollCause | undefined
  #backoffUntilMs = 0
  #timer: Timer | undefined

  constructor(dependencies: PollTimerDependencies) {
    this.#dependencies = dependencies
    this.#schedule = new PollSchedule(dependencies.isSubscribed)
  }

  /** Why a check is due; undefined if none is. */
  get dueCause(): PollCause | undefined {
    return this.#dueCause
  }

  /** Whether the queue is backing off, which delays even a check that is due. */
  isBackingOff(nowMs: number): boolean {
    return nowMs < this.#backoffUntilMs
  }

  /** Requests a check because of a change in this process. */
  request(): void {
    this.#dueCause ??= 'local'
  }

  /** Makes a check due after a message, or switches to polling when the subscription goes down. */
  recordHint(hint: Hint): void {
    if (hint === 'down') this.#schedule.recordSubscriptionDown()
    else this.#dueCause = hint === 'resync' ? 'resync' : 'message'
  }

  /** Marks the start of a check, which satisfies all requests so far. */
  beginPoll(): void {
    this.#dueCause = undefined
  }

  /** Records the reply to a check. For `untilMs`, see {@link PollSchedule.recordReply}. */
  recordReply(expiresInMs: number | undefined): void {
    this.#backoffUntilMs = 0
    this.#schedule.recordReply(this.#dependencies.clock.now(), expiresInMs)
  }

  /** Schedules a failed check for a retry after a pause. Checks that fail together share one pause. */
  backOff(outage: Pick<Outage, 'nextBackoffMs'>): void {
    const nowMs = this.#dependencies.clock.now()
    this.request()
    if (!this.isBackingOff(nowMs)) this.#backoffUntilMs = nowMs + outage.nextBackoffMs()
  }

  /** Sets the timer to the end of the back-off, if any, and otherwise to the next planned check. */
  start(nowMs: number): void {
    const { clock, onTimer } = this.#dependencies
    const backingOff = this.isBackingOff(nowMs)
    const ms = (backingOff ? this.#backoffUntilMs : this.#nextPoll(nowMs).atMs) - nowMs
    const fire = (): void => {
      if (!backingOff) this.#dueCause ??= this.#takeScheduledPoll(clock.now())
      onTimer()
    }
    this.stop()
    this.#timer = clock.setTimer(fire, Math.max(0, ms), true)
  }

  /** Cancels the timer. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #takeScheduledPoll(nowMs: number): PollCause | undefined {
    const { atMs, cause } = this.#nextPoll(nowMs)
    if (atMs > nowMs) return undefined
    this.#schedule.recordPoll(cause)
    return cause
  }

  #nextPoll(nowMs: number): ScheduledPoll {
    let pollMs = Infinity
    for (const { options } of this.#dependencies.sleepers)
      pollMs = Math.min(pollMs, options.pollMs ?? DEFAULT_MAX_POLL_MS)
    return this.#schedule.next(nowMs, { pollMs })
  }
}
