import { canTimerStillFire, type Clock, type Timer } from '../../util/clock.ts'

/**
 * A timer that is cheap to postpone, and keeps the process alive. The callers of a queue share one, because starting
 * a timer for each would be a large part of the cost of a hand-off.
 */
export class Alarm {
  readonly #clock: Clock
  readonly #onDue: () => void
  #dueAtMs = Infinity
  #pending: { readonly atMs: number; readonly timer: Timer } | undefined

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock
    this.#onDue = onDue
  }

  /** Replaces the time at which the alarm is due. */
  set(atMs: number): void {
    this.#dueAtMs = atMs
    const pending = this.#pending
    if (pending !== undefined && pending.atMs <= atMs && canTimerStillFire(pending.timer)) return
    this.cancel()
    if (atMs === Infinity) return
    const onTimer = (): void => {
      this.#pending = undefined
      if (this.#dueAtMs > atMs) this.set(this.#dueAtMs)
      else this.#onDue()
    }
    this.#pending = {
      atMs,
      timer: this.#clock.setTimer(onTimer, Math.max(0, atMs - this.#clock.now()), true),
    }
  }

  cancel(): void {
    this.#pending?.timer.cancel()
    this.#pending = undefined
  }
}
