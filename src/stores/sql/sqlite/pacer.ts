import { systemClock } from '../../../util/clock.ts'
import { afterEventLoopTurns } from '../../../util/defer.ts'

const MIN_BUDGET_MS = 1
/**
 * Statements may run for this fraction of the previous turn's length. With a fixed budget, a slow event loop would run
 * so few of them that renewals would wait behind the others until their leases expire.
 */
const BUDGET_FRACTION = 0.25
/** Limits a turn even if fake timers have stopped the clock. */
const MAX_STATEMENTS_PER_TURN = 16

/**
 * Spreads statements over turns of the event loop. They are synchronous, so any loop of them, over locks or over pages
 * of rows, would block it. Yielding costs as much as a statement, so it happens only once per millisecond.
 */
export class Pacer {
  /** Resolves when the event loop has turned. Undefined if no statement has run since it last did. */
  #turnEnd: Promise<void> | undefined
  #turnStartedAtMs = -Infinity
  #statementCount = 0
  #budgetMs = MIN_BUDGET_MS

  /** Resolves when a batch may be sent. Yielding before that lets more items join it. */
  async beforeBatch(): Promise<void> {
    if (this.#isTurnUsedUp()) await afterEventLoopTurns(1)
  }

  /** Runs a statement: at once, unless earlier ones have used up this turn. */
  run<T>(statement: () => Promise<T>): Promise<T> {
    if (this.#turnEnd === undefined) this.#startTurn()
    else if (this.#isTurnUsedUp()) return this.#turnEnd.then(() => this.run(statement))
    this.#statementCount++
    return statement()
  }

  #startTurn(): void {
    this.#turnStartedAtMs = systemClock.now()
    this.#statementCount = 0
    this.#turnEnd = afterEventLoopTurns(1).then(() => {
      this.#turnEnd = undefined
      this.#budgetMs = Math.max(MIN_BUDGET_MS, (systemClock.now() - this.#turnStartedAtMs) * BUDGET_FRACTION)
    })
  }

  #isTurnUsedUp(): boolean {
    return (
      this.#statementCount >= MAX_STATEMENTS_PER_TURN ||
      systemClock.now() - this.#turnStartedAtMs >= this.#budgetMs
    )
  }
}
