import type { JournalLine } from '../history/events.ts'
import { now } from '../history/journal.ts'

const TICK_MS = 5
/** If the periodic timer fires more than this many ms late, the worker records an event-loop stall. */
const TOLERANCE_MS = 3

/** Records the periods in which this process's timers could not run. */
export class StallDetector {
  readonly #write: (line: JournalLine) => void
  readonly #timer: NodeJS.Timeout
  #lastTickAt = now()

  constructor(write: (line: JournalLine) => void) {
    this.#write = write
    this.#timer = setInterval(() => {
      const t = now()
      this.recordUntil(t)
      this.#lastTickAt = t
    }, TICK_MS)
  }

  /**
   * Records the stall that is in progress at `t`, if there is one. Call this before recording an event that a
   * stall can delay, because the process may be killed before the next tick.
   */
  recordUntil(t: number): void {
    if (t - this.#lastTickAt > TICK_MS + TOLERANCE_MS) this.#write({ t, is: 'stall', from: this.#lastTickAt })
  }

  stop(): void {
    clearInterval(this.#timer)
  }
}
