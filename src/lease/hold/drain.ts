import type { Clock, Timer } from '../../util/clock.js'

/** The default time that running work gets to finish after closing begins. */
const DEFAULT_DRAIN_MS = 10_000

/**
 * The grace period for running work after closing begins. If several deadlines are set, the earliest wins.
 */
export class Drain {
  readonly #clock: Clock
  #deadlineMs = Infinity
  #timer: Timer | undefined
  #onExpired: (() => void) | undefined
  /** The callbacks to run if the drain period ends while they are still registered. */
  readonly #undoCallbacks = new Set<() => void>()
  #onSettled: (() => void) | undefined
  #undone = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the drain period has ended. */
  get expired(): boolean {
    return this.#deadlineMs === -Infinity
  }

  /**
   * Ends the drain in `ms`, unless it already ends sooner. Undefined keeps an existing deadline, or else sets
   * the default.
   */
  endIn(ms: number | undefined): void {
    const untilMs = this.#clock.now() + (ms ?? DEFAULT_DRAIN_MS)
    if (untilMs >= this.#deadlineMs || (ms === undefined && this.#deadlineMs !== Infinity)) return
    this.#timer?.cancel()
    this.#deadlineMs = untilMs
    // End a drain of 0 ms without a timer, so that it also ends when a test clock is not advancing.
    if (ms === 0) this.#end()
    else
      this.#timer = this.#clock.setTimer(
        () => {
          this.#end()
        },
        untilMs - this.#clock.now(),
        true,
      )
  }

  /** Registers `undo` to run if the drain period ends first. Returns a function that unregisters it. */
  registerUndo(undo: () => void): () => void {
    if (this.#undone) undo()
    this.#undoCallbacks.add(undo)
    return () => {
      this.#undoCallbacks.delete(undo)
      if (this.#undoCallbacks.size === 0) this.#onSettled?.()
    }
  }

  /** Runs all registered undo callbacks. Callbacks registered later run immediately. */
  undoAll(): void {
    this.#undone = true
    for (const undo of this.#undoCallbacks) undo()
  }

  /** Waits until `work` is done and no undo callback is registered, or until the drain period ends. */
  async waitFor(work: Promise<unknown>): Promise<void> {
    const expiry = new Promise<void>((resolve) => {
      this.#onExpired = resolve
    })
    const allUnregistered = new Promise<void>((resolve) => {
      if (this.#undoCallbacks.size === 0) resolve()
      else this.#onSettled = resolve
    })
    if (!this.expired) await Promise.race([Promise.all([work, allUnregistered]), expiry])
    this.#end()
  }

  #end(): void {
    this.#timer?.cancel()
    this.#deadlineMs = -Infinity
    this.#onExpired?.()
  }
}
