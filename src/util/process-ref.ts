import { systemClock, type Timer } from './clock.js'

/** Keeps the process alive while its count is above zero. */
export class ProcessRef {
  #enabled: boolean
  #count = 0
  #timer: Timer | undefined

  constructor(enabled: boolean) {
    this.#enabled = enabled
  }

  /** Adds one to the count. */
  ref(): void {
    this.#count += 1
    // Use the system clock, because the timers of a user-supplied clock may not keep the process alive.
    if (this.#enabled) this.#timer ??= systemClock.setTimer(() => undefined, Number.MAX_SAFE_INTEGER, true)
  }

  /** Undoes one call of {@link ref}. */
  unref(): void {
    this.#count -= 1
    if (this.#count === 0) this.#cancel()
  }

  /** Lets the process exit from now on, whatever the count. */
  close(): void {
    this.#enabled = false
    this.#cancel()
  }

  #cancel(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
