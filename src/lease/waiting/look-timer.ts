import type { Clock, Timer } from '../../clock.js'
import type { WakeupEvent } from '../../diagnostics.js'
import type { Hint } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import type { Call } from '../commands/call.js'
import { CAP_MS, LookPlan, type Look } from './look-plan.js'
import type { Outage } from './outage.js'

/** Why a queue has to look. `local`: because of something in this process, which is no wake-up to publish. */
export type LookCause = WakeupEvent['cause'] | 'local'

/** What a {@link LookTimer} works with. */
export interface LookTimerSetting {
  readonly clock: Clock
  /** Whether messages come. */
  readonly hears: () => boolean
  /** The calls that sleep: the shortest `pollInterval` among them counts. */
  readonly sleepers: Iterable<Call<ResolvedWaitOptions>>
  /** Called when the timer fires. */
  readonly onTime: () => void
}

/**
 * Carries out a {@link LookPlan} for a queue whose callers all sleep, as those of semaphores and latches do: it knows whether
 * a look is due and why, and keeps one timer for the next. The head of a lock's queue sleeps until the planned time itself.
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

  /** Why a look is due; undefined: none is. */
  get due(): LookCause | undefined {
    return this.#due
  }

  /** Whether the engine is left alone at that time, even if a look is due. */
  isQuiet(nowMs: number): boolean {
    return nowMs < this.#quietUntilMs
  }

  /** Something in this process calls for a look. */
  request(): void {
    this.#due ??= 'local'
  }

  /** A message calls for a look, and the end of messages for polling. */
  hear(hint: Hint): void {
    if (hint === 'down') this.#plan.silenced()
    else this.#due = hint === 'resync' ? 'resync' : 'message'
  }

  /** A look begins, which finds whatever has happened so far. */
  looking(): void {
    this.#due = undefined
  }

  /** The engine has answered a look. `untilMs`: see {@link LookPlan.answered}. */
  answered(untilMs: number | undefined): void {
    this.#quietUntilMs = 0
    this.#plan.answered(this.#setting.clock.now(), untilMs)
  }

  /** A look came to nothing, and is repeated after a pause. Looks that fail together share one pause. */
  backOff(outage: Pick<Outage, 'nextPause'>): void {
    const nowMs = this.#setting.clock.now()
    this.request()
    if (!this.isQuiet(nowMs)) this.#quietUntilMs = nowMs + outage.nextPause()
  }

  /** Sets the timer to the end of the pause, or else to the next planned look, but no more than `mostMs` ahead. */
  start(nowMs: number, mostMs: number = Infinity): void {
    const { clock, onTime } = this.#setting
    const quiet = this.isQuiet(nowMs)
    const ms = quiet ? this.#quietUntilMs - nowMs : Math.min(this.#next(nowMs).atMs - nowMs, mostMs)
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
