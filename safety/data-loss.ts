/** Which losses can explain a violation on an object without leases: a latch, a bare semaphore or a hand-over lock. */
import { meets, type Span } from './intervals.js'
import { LAG_MS, type Cause } from './reasons.js'
import type { Story } from './story.js'

/** A flush, eviction or rollback on the server that has a key. Writes in the span may be affected. */
export interface DataLoss extends Span {
  readonly why: Cause
  readonly lostAt: number
}

/**
 * Returns the losses that can have hit `key`, earliest first. `span` runs from the first use of the key to the
 * violation. A forced release is never among them, because it removes only one named lock.
 */
export function lossesOf(story: Story, key: string, span: Span): DataLoss[] {
  const wipes = story
    .wipesOf(key)
    .filter((wipe) => meets(wipe, span))
    .map(({ from, to }): DataLoss => ({ from, to, why: 'removed', lostAt: from }))
  // The lag decides which writes may be lost. Nothing is missing before the takeover.
  const rollbacks = story
    .rollbacksOf(key)
    .filter(({ takeoverAt, to }) => meets({ from: takeoverAt, to: to + LAG_MS }, span))
    .map(({ from, to, why }) => ({ from: from - LAG_MS, to: to + LAG_MS, why, lostAt: to }))
  return [...wipes, ...rollbacks].sort((a, b) => a.from - b.from)
}
