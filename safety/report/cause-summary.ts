/** Summarises the explained overlaps of a run by cause. */
import { overlapsOf, totalMs } from '../checks/overlaps.js'
import type { Cause } from '../checks/causes.js'
import type { History } from '../history/history.js'

/** The overlaps that one cause explains. */
export interface CauseSummary {
  readonly why: Cause
  readonly overlaps: number
  /** Their total duration. */
  readonly ms: number
}

/** The causes that occurred, with or without an overlap. */
export function summariseCauses(history: History): CauseSummary[] {
  const overlaps = overlapsOf(history)
  const causes = [
    ...overlaps.flatMap(({ cause }) => cause ?? []),
    ...history.rollbacks,
    ...history.undoneReleases,
  ]
  return [...new Set(causes.map(({ why }) => why))].map((why) => {
    const own = overlaps.filter(({ cause }) => cause?.why === why)
    return { why, overlaps: own.length, ms: totalMs(own) }
  })
}
