import type { Clock, Timer } from '../../clock.js'

/** How long running work may go on after closing has begun, unless somebody says otherwise. */
const DRAIN_MS = 10_000

/** The time that running work has after closing has begun. Several may ask for an end: the earliest counts. */
export class Drain {
  readonly #clock: Clock
  #untilMs = Infinity
  #timer: Timer | undefined
  #onOver: (() => void) | undefined
  /** What undoes each debt, if the time is over before it is settled. */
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

  /** Lets it end in so many milliseconds, if that is earlier than before; who gives none leaves it to the others. */
  endIn(ms: number | undefined): void {
    const untilMs = this.#clock.now() + (ms ?? DRAIN_MS)
    if (untilMs >= this.#untilMs || (ms === undefined && this.#untilMs !== Infinity)) return
    this.#timer?.cancel()
    this.#untilMs = untilMs
    // Without a timer, so that it ends on a clock that stands still, too.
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

  /** Notes a debt: something that may have to be undone later. Returns how to say that it is done, or need not be. */
  owe(undo: () => void): () => void {
    if (this.#collected) undo()
    this.#debts.add(undo)
    return () => {
      this.#debts.delete(undo)
      if (this.#debts.size === 0) this.#onSettled?.()
    }
  }

  /** Undoes what is still owed, and from now on each new debt at once. */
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
