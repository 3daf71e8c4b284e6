/** Finds the data losses that can explain a violation on a latch, an unleased semaphore or a hand-over lock. */
import { intersects, type Span } from '../history/intervals.js'
import { REPLICATION_LAG_MS, type Cause } from './causes.js'
import type { History } from '../history/history.js'

/** A flush, eviction or rollback on the server that has a key. Writes in the span may be affected. */
export interface DataLoss extends Span {
  readonly why: Cause
  readonly lostAt: number
}

/**
 * Returns the losses that can have hit `key`, earliest first. `span` runs from the first use of the key to the
 * violation. A forced release is never among them, because it removes only one named lock.
 */
export function lossesOf(history: History, key: string, span: Span): DataLoss[] {
  const wipes = history
    .wipesOf(key)
    .filter((wipe) => intersects(wipe, span))
    .map(({ from, to }): DataLoss => ({ from, to, why: 'removed', lostAt: from }))
  // A rollback can lose writes from as early as the replication lag before it, but the loss is visible only
  // after the takeover.
  const rollbacks = history
    .rollbacksOf(key)
    .filter(({ takeoverAt, to }) => intersects({ from: takeoverAt, to: to + REPLICATION_LAG_MS }, span))
    .map(({ from, to, why }) => ({
      from: from - REPLICATION_LAG_MS,
      to: to + REPLICATION_LAG_MS,
      why,
      lostAt: to,
    }))
  return [...wipes, ...rollbacks].sort((a, b) => a.from - b.from)
}
