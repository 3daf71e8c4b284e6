import type { Clock, Timer } from '../../util/clock.js'

/** The default time that running work gets to finish after closing begins. */
const DRAIN_MS = 10_000

/**
 * The grace period for running work after closing begins. If several deadlines are set, the earliest wins.
 */
export class Drain {
  readonly #clock: Clock
  #untilMs = Infinity
  #timer: Timer | undefined
  #onOver: (() => void) | undefined
  /** The undo callback of each debt, run if the drain ends before the debt is settled. */
  readonly #debts = new Set<() => void>()
  #onSettled: (() => void) | undefined
  #collected = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the time is over. */
  get over(): boolean {
    return this.#untilMs === -Infinity
  }

  /**
   * Ends the drain in `ms`, unless it already ends sooner. Undefined keeps an existing deadline, or else sets
   * the default.
   */
  endIn(ms: number | undefined): void {
    const untilMs = this.#clock.now() + (ms ?? DRAIN_MS)
    if (untilMs >= this.#untilMs || (ms === undefined && this.#untilMs !== Infinity)) return
    this.#timer?.cancel()
    this.#untilMs = untilMs
    // No timer for 0, so that the drain also ends under a frozen clock.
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

  /**
   * Registers a debt: something that may have to be undone later. Returns a function that settles the debt.
   */
  owe(undo: () => void): () => void {
    if (this.#collected) undo()
    this.#debts.add(undo)
    return () => {
      this.#debts.delete(undo)
      if (this.#debts.size === 0) this.#onSettled?.()
    }
  }

  /** Undoes all outstanding debts. Debts registered later are undone immediately. */
  collectDebts(): void {
    this.#collected = true
    for (const undo of this.#debts) undo()
  }

  /** Waits until the work is done and nothing is owed, or until the time is over. */
  async waitFor(work: Promise<unknown>): Promise<void> {
    const limit = new Promise<void>((resolve) => {
      this.#onOver = resolve
    })
    const settled = new Promise<void>((resolve) => {
      if (this.#debts.size === 0) resolve()
      else this.#onSettled = resolve
    })
    if (!this.over) await Promise.race([Promise.all([work, settled]), limit])
    this.#end()
  }

  #end(): void {
    this.#timer?.cancel()
    this.#untilMs = -Infinity
    this.#onOver?.()
  }
}
