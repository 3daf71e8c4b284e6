import { AsyncResource } from 'node:async_hooks'
import { isReusable, type Clock, type Timer } from '../../util/clock.js'

/**
 * Runs a periodic check for as long as there is something to monitor. It uses one timer while active and none
 * while idle, and never keeps the process alive.
 */
export class Lookout {
  readonly #clock: Clock
  readonly #everyMs: number
  readonly #look: () => boolean
  /** Runs the timer in the async context of the `Holdfast`, not of the request that happened to start it. */
  readonly #context = new AsyncResource('HoldfastLookout')
  #timer: Timer | undefined
  #dueAtMs = 0
  #closed = false

  /** `look` returns whether another check is needed. */
  constructor(clock: Clock, everyMs: number, look: () => boolean) {
    this.#clock = clock
    this.#everyMs = everyMs
    this.#look = look
  }

  /** Starts the periodic check, unless it is already running. */
  begin(): void {
    if (this.#closed || (this.#timer !== undefined && isReusable(this.#timer))) return
    const nowMs = this.#clock.now()
    // A replacement keeps the due time, so that frequent calls cannot postpone the check.
    this.#dueAtMs = Math.min(this.#timer === undefined ? Infinity : this.#dueAtMs, nowMs + this.#everyMs)
    this.#timer?.cancel()
    this.#timer = this.#context.runInAsyncScope(() =>
      this.#clock.setTimer(
        () => {
          this.#timer = undefined
          if (this.#look()) this.begin()
        },
        Math.max(0, this.#dueAtMs - nowMs),
        false,
      ),
    )
  }

  /** Stops for good. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#timer?.cancel()
    this.#timer = undefined
    this.#context.emitDestroy()
  }
}
