import type { Clock, Timer } from '../../util/clock.js'
import type { WakeupEvent } from '../../diagnostics.js'
import type { Hint } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import type { Call } from '../commands/call.js'
import { CAP_MS, LookPlan, type Look } from './poll-schedule.js'
import type { Outage } from './outage.js'

/**
 * Why a queue has to check the engine. A `local` cause lies in this process and publishes no `wakeup` event.
 */
export type LookCause = WakeupEvent['cause'] | 'local'

/** What a {@link LookTimer} works with. */
export interface LookTimerSetting {
  readonly clock: Clock
  /** Whether messages are being delivered. */
  readonly hears: () => boolean
  /** The calls that sleep: the shortest `pollInterval` among them counts. */
  readonly sleepers: Iterable<Call<ResolvedWaitOptions>>
  /** Called when the timer fires. */
  readonly onTime: () => void
}

/**
 * Runs a {@link LookPlan} for a queue whose callers all sleep, as with semaphores and latches. It tracks
 * whether a check is due and why, and keeps one timer for the next. A lock queue needs no such timer, because
 * its head sleeps until the planned time.
 */
export class LookTimer {
  readonly #setting: LookTimerSetting
  readonly #plan: LookPlan
  #due: LookCause | undefined
  #quietUntilMs = 0
  #timer: Timer | undefined

  constructor(setting: LookTimerSetting) {
    this.#setting = setting
    this.#plan = new LookPlan(setting.hears)
  }

  /** Why a check is due; undefined if none is. */
  get due(): LookCause | undefined {
    return this.#due
  }

  /** Whether the queue is backing off, which delays even a check that is due. */
  isQuiet(nowMs: number): boolean {
    return nowMs < this.#quietUntilMs
  }

  /** Requests a check because of a change in this process. */
  request(): void {
    this.#due ??= 'local'
  }

  /** Makes a check due after a message, or switches to polling when the subscription goes down. */
  hear(hint: Hint): void {
    if (hint === 'down') this.#plan.silenced()
    else this.#due = hint === 'resync' ? 'resync' : 'message'
  }

  /** Marks the start of a check, which satisfies all requests so far. */
  looking(): void {
    this.#due = undefined
  }

  /** Records the reply to a check. For `untilMs`, see {@link LookPlan.answered}. */
  answered(untilMs: number | undefined): void {
    this.#quietUntilMs = 0
    this.#plan.answered(this.#setting.clock.now(), untilMs)
  }

  /** Schedules a failed check for a retry after a pause. Checks that fail together share one pause. */
  backOff(outage: Pick<Outage, 'nextPause'>): void {
    const nowMs = this.#setting.clock.now()
    this.request()
    if (!this.isQuiet(nowMs)) this.#quietUntilMs = nowMs + outage.nextPause()
  }

  /** Sets the timer to the end of the back-off, if any, and otherwise to the next planned check. */
  start(nowMs: number): void {
    const { clock, onTime } = this.#setting
    const quiet = this.isQuiet(nowMs)
    const ms = (quiet ? this.#quietUntilMs : this.#next(nowMs).atMs) - nowMs
    const fire = (): void => {
      if (!quiet) this.#due ??= this.#takePlanned(clock.now())
      onTime()
    }
    this.stop()
    this.#timer = clock.setTimer(fire, Math.max(0, ms), true)
  }

  /** Cancels the timer. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #takePlanned(nowMs: number): LookCause | undefined {
    const { atMs, cause } = this.#next(nowMs)
    if (atMs > nowMs) return undefined
    this.#plan.looks(cause)
    return cause
  }

  #next(nowMs: number): Look {
    let pollMs = Infinity
    for (const { options } of this.#setting.sleepers) pollMs = Math.min(pollMs, options.pollMs ?? CAP_MS)
    return this.#plan.next(nowMs, { pollMs })
  }
}
