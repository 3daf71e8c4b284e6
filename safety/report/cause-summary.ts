/** Summarises the explained overlaps of a run by cause. */
import { overlapsOf, totalMs } from '../checks/overlaps.js'
import type { Cause } from '../checks/causes.js'
import type { History } from '../history/history.js'

/** The overlaps that one cause explains. */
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
    ...history.rollbacks,
    ...history.undoneReleases,
  ]
  return [...new Set(causes.map(({ why }) => why))].map((why) => {
    const explainedOverlaps = overlaps.filter(({ cause }) => cause?.why === why)
    return { why, overlaps: explainedOverlaps.length, ms: totalMs(explainedOverlaps) }
  })
}
