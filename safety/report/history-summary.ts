/**
 * Reduces a history to what the report needs. A full run must not keep its histories: they fill 2 GB, and a
 * garbage collection of such a heap slows the workers' proxies for longer than a lease lasts.
 */
import { inapplicableChecks } from '../checks/checker.ts'
import type { Check } from '../checks/findings.ts'
import { overlapsOf, type Overlap } from '../checks/overlaps.ts'
import type { History } from '../history/history.ts'
import { summariseCauses, type CauseSummary } from './cause-summary.ts'
import { totals } from './totals.ts'

export interface HistorySummary {
  readonly holdCount: number
  readonly overlaps: readonly Overlap[]
  readonly causes: readonly CauseSummary[]
  readonly inapplicableChecks: readonly Check[]
}

export function summariseHistory(history: History): HistorySummary {
  const { sections, nested } = totals(history)
  return {
    holdCount: sections + nested,
    overlaps: overlapsOf(history),
    causes: summariseCauses(history),
    inapplicableChecks: inapplicableChecks(history),
  }
}
