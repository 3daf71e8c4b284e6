import type { Clock, Timer } from '../../util/clock.js'
import type { WakeupEvent } from '../../diagnostics.js'
import type { WakeHint } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import type { Call } from '../commands/call.js'
import { DEFAULT_MAX_POLL_MS, PollSchedule, type ScheduledPoll } from './poll-schedule.js'
import type { Outage } from './outage.js'

/**
 * Why a queue polls the engine. `local` is a change in this process, for which no `wakeup` event is
 * published.
 */
export type PollCause = WakeupEvent['cause'] | 'local'

/** The clock, sleeping calls and callbacks that a {@link PollTimer} needs. */
export interface PollTimerDependencies {
  readonly clock: Clock
  /** Whether messages are being delivered. */
  readonly isSubscribed: () => boolean
  /** The sleeping calls. The shortest `pollInterval` among them applies. */
  readonly sleepers: Iterable<Call<ResolvedWaitOptions>>
  /** Called when the timer fires. */
  readonly onTimer: () => void
}

/**
 * Runs a {@link PollSchedule} for a queue whose callers all sleep, as with semaphores and latches. It tracks
 * whether a poll is due and why, and keeps one timer for the next poll. A lock queue needs no such timer,
 * because its head sleeps until the scheduled time.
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

  /** Why a poll is due; undefined if none is. */
  get dueCause(): PollCause | undefined {
    return this.#dueCause
  }

  /** Whether the queue is backing off after a failure, which delays even a poll that is due. */
  isBackingOff(nowMs: number): boolean {
    return nowMs < this.#backoffUntilMs
  }

  /** Makes a poll due because of a change in this process. */
  request(): void {
    this.#dueCause ??= 'local'
  }

  /** Makes a poll due after a message, or switches to fast polling when the subscription goes down. */
  recordHint(hint: WakeHint): void {
    if (hint === 'down') this.#schedule.recordSubscriptionDown()
    else this.#dueCause = hint === 'resync' ? 'resync' : 'message'
  }

  /** Marks the start of a poll, and clears any pending request for one. */
  beginPoll(): void {
    this.#dueCause = undefined
  }

  /** Records the reply to a poll. For `expiresInMs`, see {@link PollSchedule.recordReply}. */
  recordReply(expiresInMs: number | undefined): void {
    this.#backoffUntilMs = 0
    this.#schedule.recordReply(this.#dependencies.clock.now(), expiresInMs)
  }

  /** Schedules a retry of a failed poll. Polls that fail together share one backoff delay. */
  backOff(outage: Pick<Outage, 'nextBackoffMs'>): void {
    const nowMs = this.#dependencies.clock.now()
    this.request()
    if (!this.isBackingOff(nowMs)) this.#backoffUntilMs = nowMs + outage.nextBackoffMs()
  }

  /** Sets the timer for the end of the backoff, if any, and otherwise for the next scheduled poll. */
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
