import { canTimerStillFire, type Clock, type Timer } from './clock.ts'

/**
 * Runs a periodic check for as long as there is something to monitor. It uses one timer while active and none
 * while idle, and keeps the process alive only after {@link ref}.
 */
export class PeriodicCheck {
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #runCheck: () => boolean
  #timer: Timer | undefined
  #dueAtMs = 0
  #keepAlive = false
  #closed = false

  /**
   * Creates a stopped periodic check. The `check` callback returns true if it should run again after the next
   * interval.
   */
  constructor(clock: Clock, intervalMs: number, check: () => boolean) {
    this.#clock = clock
    this.#intervalMs = intervalMs
    this.#runCheck = check
  }

  /** Makes the check keep the process alive while it is active. Call it before `start()`. */
  ref(): this {
    this.#keepAlive = true
    return this
  }

  /** Starts the periodic check, unless it is already running. */
  start(): void {
    if (this.#closed || (this.#timer !== undefined && canTimerStillFire(this.#timer))) return
    const nowMs = this.#clock.now()
    // When an existing timer is replaced, keep its due time. Otherwise frequent calls to `start()` could
    // postpone the check indefinitely.
    this.#dueAtMs = Math.min(this.#timer === undefined ? Infinity : this.#dueAtMs, nowMs + this.#intervalMs)
    this.#timer?.cancel()
    this.#timer = this.#clock.setTimer(
      () => {
        this.#timer = undefined
        if (this.#runCheck()) this.start()
      },
      Math.max(0, this.#dueAtMs - nowMs),
      this.#keepAlive,
    )
  }

  /** Stops the check permanently. */
  close(): void {
    this.#closed = true
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
