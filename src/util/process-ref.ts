import { systemClock, type Timer } from './clock.ts'

/** Keeps the Node.js process alive while there have been more calls to `ref()` than to `unref()`. */
export class ProcessRef {
  #enabled: boolean
  #refCount = 0
  #keepAliveTimer: Timer | undefined

  constructor(enabled: boolean) {
    this.#enabled = enabled
  }

  /** Whether a call of {@link ref} has not been undone, even if this object is disabled. */
  get isReferenced(): boolean {
    return this.#refCount > 0
  }

  /** Keeps the process alive until a matching call to `unref()`. */
  ref(): void {
    this.#refCount += 1
    // Use the system clock, because the timers of a user-supplied clock may not keep the process alive.
    if (this.#enabled)
      this.#keepAliveTimer ??= systemClock.setTimer(() => undefined, Number.MAX_SAFE_INTEGER, true)
  }

  /** Undoes one call of {@link ref}. */
  unref(): void {
    this.#refCount -= 1
    if (this.#refCount === 0) this.#cancelTimer()
  }

  /** Stops keeping the process alive, even if some `ref()` calls have not been undone. */
  close(): void {
    this.#enabled = false
    this.#cancelTimer()
  }

  #cancelTimer(): void {
    this.#keepAliveTimer?.cancel()
    this.#keepAliveTimer = undefined
  }
}

/** Keeps the process alive until `work` has settled. */
export function keepAliveDuring<T>(work: Promise<T>): Promise<T> {
  const timer = systemClock.setTimer(() => undefined, Infinity, true)
  return work.finally(() => timer.cancel())
}
