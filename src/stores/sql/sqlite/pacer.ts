import { systemClock } from '../../../util/clock.js'
import { afterEventLoopTurns } from '../../../util/defer.js'

const MAX_TURN_MS = 1
/** Limits a turn even if fake timers have stopped the clock. */
const MAX_BATCHES_PER_TURN = 16

/**
 * Returns a function to await before each batch of statements. Statements are synchronous, so a loop of locks
 * must yield to the event loop. That costs as much as a statement, so it happens only once per millisecond.
 */
export function createPacer(): () => Promise<void> {
  let turnStartedAtMs = -Infinity
  let batchCount = 0
  return async () => {
    if (++batchCount < MAX_BATCHES_PER_TURN && systemClock.now() - turnStartedAtMs < MAX_TURN_MS) return
    await afterEventLoopTurns(1)
    turnStartedAtMs = systemClock.now()
    batchCount = 0
  }
}
