import { countWrites } from '../checks/canary.ts'
import type { Hold, History } from '../history/history.ts'

/** The totals of a whole run. */
export interface Totals {
  readonly sections: number
  readonly nested: number
  readonly faults: number
  readonly processes: number
  readonly refusals: ReadonlyMap<string, number>
  readonly losses: ReadonlyMap<string, number>
  readonly writes: ReturnType<typeof countWrites>
}

export function totals(history: History): Totals {
  const attempts = [...history.attempts.values()]
  const topLevelHolds = history.holds.filter(({ attempt }) => attempt.whole === undefined)
  const sections = topLevelHolds.filter(({ attempt }) => attempt.parent === undefined).length
  return {
    sections,
    nested: topLevelHolds.length - sections,
    faults: history.faults.length,
    processes: history.clientByProcess.size,
    refusals: countByLabel(attempts.map(({ refusal }) => refusal)),
    losses: countByLabel(history.holds.map(({ lost }: Hold) => lost?.reason)),
    writes: countWrites(history, history.holds),
  }
}

function countByLabel(labels: readonly (string | undefined)[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const label of labels) if (label !== undefined) counts.set(label, (counts.get(label) ?? 0) + 1)
  return counts
}
