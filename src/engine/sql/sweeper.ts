import type { Clock } from '../../clock.js'
import { PAGE } from './dialects/dialect.js'
import type { Table } from './table.js'

/** Every process that works with locks sweeps about so often. */
const PERIOD_MS = 900_000

/** Removes rows that have said nothing for long, while there is other work: no timer is kept for it. */
export class Sweeper {
  readonly #clock: Clock
  readonly #table: Table
  /** Processes that begin together do not sweep together. */
  #dueMs: number

  constructor(clock: Clock, table: Table) {
    this.#clock = clock
    this.#table = table
    this.#dueMs = clock.now() + PERIOD_MS * Math.random()
  }

  /** To be called with each operation. */
  passBy(): void {
    const nowMs = this.#clock.now()
    if (nowMs < this.#dueMs) return
    this.#dueMs = nowMs + PERIOD_MS
    // What is left lies there until the next time.
    this.sweep().catch(() => undefined)
  }

  async sweep(): Promise<void> {
    for (;;) {
      const rows = await this.#table.look((dialect) => dialect.stale())
      if (rows.length > 0) await this.#table.run((dialect) => dialect.remove(rows))
      if (rows.length < PAGE) return
    }
  }
}
