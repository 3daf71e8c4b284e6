/**
 * Finds server data losses that can explain a violation in three workloads: latches, semaphores without
 * leases, and wake-up notifications.
 */
import { intersects, type Span } from '../history/intervals.js'
import { REPLICATION_LAG_MS, type Cause } from './causes.js'
import type { History } from '../history/history.js'

/**
 * A flush, eviction or rollback on the server that stores a given key. Writes made in the span may be lost.
 */
export interface DataLoss extends Span {
  readonly why: Cause
  readonly lostAt: number
}

/**
 * Returns the data losses that may have affected `key` during `span`, earliest first. `span` runs from the
 * first use of the key to the violation. Forced releases are not included, because they target other keys.
 */
export function lossesOf(history: History, key: string, span: Span): DataLoss[] {
  const flushesAndEvictions = history
    .wipesOf(key)
    .filter((flushOrEviction) => intersects(flushOrEviction, span))
    .map(({ from, to }): DataLoss => ({ from, to, why: 'removed', lostAt: from }))
  // A rollback can also lose writes made up to `REPLICATION_LAG_MS` before it began. Clients see the loss
  // only once the new primary has taken over.
  const rollbacks = history
    .rollbacksOf(key)
    .filter(({ takeoverAt, to }) => intersects({ from: takeoverAt, to: to + REPLICATION_LAG_MS }, span))
    .map(({ from, to, why }) => ({
      from: from - REPLICATION_LAG_MS,
      to: to + REPLICATION_LAG_MS,
      why,
      lostAt: to,
    }))
  return [...flushesAndEvictions, ...rollbacks].sort((a, b) => a.from - b.from)
}
