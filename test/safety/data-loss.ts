/** Which losses can explain a violation on an object without leases: a latch, a bare semaphore or a hand-over lock. */
import { meets, type Span } from './intervals.js'
import { LAG_MS, type Cause } from './reasons.js'
import type { Story } from './story.js'

/** A flush, eviction or rollback on the server that has a key. */
export interface DataLoss extends Span {
  readonly why: Cause
  readonly lostAt: number
}

/**
 * The losses that can have hit `key`, earliest first. `span` runs from the first use of the key to the violation.
 * Force is never among them: it removes one named lock.
 */
export function lossesOf(story: Story, key: string, span: Span): DataLoss[] {
  const wipes = story
    .wipesOf(key)
    .map(({ from, to }): DataLoss => ({ from, to, why: 'removed', lostAt: from }))
  const rollbacks = story
    .rollbacksOf(key)
    .map(({ from, to, why }) => ({ from, to: to + LAG_MS, why, lostAt: to }))
  return [...wipes, ...rollbacks]
    .filter((loss) => meets({ from: loss.from - (loss.why === 'removed' ? 0 : LAG_MS), to: loss.to }, span))
    .sort((a, b) => a.from - b.from)
}

/**
 * The loss that explains `out` permits of a semaphore with `total`. Permits that were out during a loss are returned
 * to a number that does not count them as taken, so each loss adds at most `total`.
 */
export function causeOfExcess(losses: readonly DataLoss[], out: number, total: number): DataLoss | undefined {
  return out <= total * (1 + losses.length) ? losses.at(-1) : undefined
}
