import type { Clock, Timer } from '../../util/clock.ts'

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
  /** The undo callbacks that are currently registered. They run when the drain period ends. */
  readonly #undoCallbacks = new Set<() => void>()
  #onAllUndosUnregistered: (() => void) | undefined
  #undoHasRun = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the drain period has ended. */
  get expired(): boolean {
    return this.#deadlineMs === -Infinity
  }

  /**
   * Sets the grace period to end `drainMs` milliseconds from now, unless it already ends sooner. If `drainMs`
   * is undefined, the default period is used, but only if no deadline has been set yet.
   */
  endIn(drainMs: number | undefined): void {
    const newDeadlineMs = this.#clock.now() + (drainMs ?? DEFAULT_DRAIN_MS)
    if (newDeadlineMs >= this.#deadlineMs || (drainMs === undefined && this.#deadlineMs !== Infinity)) return
    this.#timer?.cancel()
    this.#deadlineMs = newDeadlineMs
    // End a drain of 0 ms without a timer, so that it also ends when a test clock is not advancing.
    if (drainMs === 0) this.#end()
    else
      this.#timer = this.#clock.setTimer(
        () => {
          this.#end()
        },
        newDeadlineMs - this.#clock.now(),
        true,
      )
  }

  /**
   * Registers a callback that cleans up an unfinished operation if the grace period ends first. Returns a
   * function that unregisters the callback, to be called when the operation finishes.
   */
  registerUndo(undo: () => void): () => void {
    if (this.#undoHasRun) undo()
    this.#undoCallbacks.add(undo)
    return () => {
      this.#undoCallbacks.delete(undo)
      if (this.#undoCallbacks.size === 0) this.#onAllUndosUnregistered?.()
    }
  }

  /** Runs all registered undo callbacks. Callbacks registered later run immediately. */
  undoAll(): void {
    this.#undoHasRun = true
    for (const undo of this.#undoCallbacks) undo()
  }

  /** Waits until `work` is done and no undo callback is registered, or until the drain period ends. */
  async waitFor(work: Promise<unknown>): Promise<void> {
    const drainExpired = new Promise<void>((resolve) => {
      this.#onExpired = resolve
    })
    const allUndosUnregistered = new Promise<void>((resolve) => {
      if (this.#undoCallbacks.size === 0) resolve()
      else this.#onAllUndosUnregistered = resolve
    })
    if (!this.expired) await Promise.race([Promise.all([work, allUndosUnregistered]), drainExpired])
    this.#end()
  }

  #end(): void {
    this.#timer?.cancel()
    this.#deadlineMs = -Infinity
    this.#onExpired?.()
  }
}
