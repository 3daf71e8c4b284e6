import { AsyncResource } from 'node:async_hooks'
import { isReusable, type Clock, type Timer } from './clock.js'

/**
 * Runs a periodic check for as long as there is something to monitor. It uses one timer while active and none
 * while idle, and never keeps the process alive.
 */
export class PeriodicCheck {
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #check: () => boolean
  /** Runs the timer in the async context of the `Holdfast`, not of the request that happened to start it. */
  readonly #context = new AsyncResource('HoldfastPeriodicCheck')
  #timer: Timer | undefined
  #dueAtMs = 0
  #closed = false

  /** `check` returns whether another check is needed. */
  constructor(clock: Clock, intervalMs: number, check: () => boolean) {
    this.#clock = clock
    this.#intervalMs = intervalMs
    this.#check = check
  }

  /** Starts the periodic check, unless it is already running. */
  start(): void {
    if (this.#closed || (this.#timer !== undefined && isReusable(this.#timer))) return
    const nowMs = this.#clock.now()
    // A replacement timer keeps the due time, so that frequent calls cannot postpone the check.
    this.#dueAtMs = Math.min(this.#timer === undefined ? Infinity : this.#dueAtMs, nowMs + this.#intervalMs)
    this.#timer?.cancel()
    this.#timer = this.#context.runInAsyncScope(() =>
      this.#clock.setTimer(
        () => {
          this.#timer = undefined
          if (this.#check()) this.start()
        },
        Math.max(0, this.#dueAtMs - nowMs),
        false,
      ),
    )
  }

  /** Stops the check permanently. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#timer?.cancel()
    this.#timer = undefined
    this.#context.emitDestroy()
  }
}
