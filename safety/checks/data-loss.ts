/**
 * Finds server data losses that can explain a violation in three workloads: latches, semaphores without
 * leases, and wake-up notifications.
 */
import { intersects, type Span } from '../history/intervals.ts'
import { REPLICATION_LAG_MS, type Cause } from './causes.ts'
import type { History } from '../history/history.ts'

/**
 * An event in which a server lost data: a flush, an eviction, a restart or a failover. Writes that were made between
 * `from` and `to` may be missing.
 */
export interface DataLoss extends Span {
  readonly why: Cause
}

/**
 * Returns the flushes, evictions, restarts and failovers that may have lost writes to `key` during `span`, earliest
 * first.
 */
export function lossesOf(history: History, key: string, span: Span): DataLoss[] {
  const wipes = history.wipesOf(key).filter((wipe) => intersects(wipe, span))
  // Replication lags, so a failover can also lose writes from up to `REPLICATION_LAG_MS` before it began.
  // Clients see the loss only once the new primary has taken over.
  const rollbacks = history
    .rollbacksOf(key)
    .filter(({ takeoverAt, to }) => intersects({ from: takeoverAt, to: to + REPLICATION_LAG_MS }, span))
    .map(({ from, to, why }) => ({
      from: from - REPLICATION_LAG_MS,
      to: to + REPLICATION_LAG_MS,
      why,
    }))
  return [...wipes, ...rollbacks].sort((a, b) => a.from - b.from)
}

/** Like {@link lossesOf}, but without the failovers in which every replica had confirmed every grant. */
export function lossesOfGrants(history: History, key: string, span: Span): DataLoss[] {
  return lossesOf(history, key, span).filter(({ why }) => why !== 'unconfirmed')
}
