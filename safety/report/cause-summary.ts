/** Groups a run's mutual-exclusion violations (overlaps) by the kind of data loss that caused them. */
import { overlapsOf, totalMs } from '../checks/overlaps.ts'
import type { Cause } from '../checks/causes.ts'
import type { History } from '../history/history.ts'

/**
 * The number and total duration of the mutual-exclusion violations (overlaps) that one kind of data loss
 * caused.
 */
export interface CauseSummary {
  readonly why: Cause
  readonly overlaps: number
  /** The total duration of the overlaps. */
  readonly ms: number
}

/** Returns a summary for each cause of data loss that occurred, even if it led to no overlap. */
export function summariseCauses(history: History): CauseSummary[] {
  const overlaps = overlapsOf(history)
  const causes = [
    ...overlaps.flatMap(({ cause }) => cause ?? []),
    ...history.removals,
    ...history.rollbacks,
    ...history.undoneReleases,
  ]
  return [...new Set(causes.map(({ why: causeName }) => causeName))].map((causeName) => {
    const explainedOverlaps = overlaps.filter(({ cause }) => cause?.why === causeName)
    return { why: causeName, overlaps: explainedOverlaps.length, ms: totalMs(explainedOverlaps) }
  })
}
