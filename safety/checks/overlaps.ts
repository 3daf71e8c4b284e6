/** Every overlap of a run, on all kinds of objects, with its cause. The report's figures all come from this list. */
import { unleasedPermitExcesses } from '../workloads/unleased-permits.js'
import { cached } from '../history/cached.js'
import { earlySharedLatches, sharedExcesses } from '../workloads/shared-objects.js'
import type { Span } from '../history/intervals.js'
import { earlyLatches } from '../workloads/latches.js'
import { leaseOverlaps } from './mutual-exclusion.js'
import type { Cause } from './causes.js'

/** A span with two holders, with too many permits in use, or with a latch that opened too early. */
export interface Overlap extends Span {
  /** The name of the lock, semaphore or latch. */
  readonly key: string
  /** The calls that held it; none for objects without leases. */
  readonly calls: readonly string[]
  /** The data loss that explains the overlap, or undefined if no injected fault does. */
  readonly cause: { readonly why: Cause; readonly lostAt: number } | undefined
}

/** The row names in the report tables for objects that get a new name in each round. */
export const ROW_NAMES = {
  latches: 'count-down latches',
  semaphores: 'unleased permits',
  handOvers: 'hand-over locks',
  sharedLatches: 'shared latches',
  sharedSemaphores: 'shared permits',
} as const

/** An overlap and the name of its row in the report tables. */
export interface ReportedOverlap extends Overlap {
  readonly row: string
}

/** Returns all overlaps in time order. Adjacent overlaps with the same key and cause are merged. */
export const overlapsOf = cached((history): readonly ReportedOverlap[] => {
  const inRow = (row: string, overlaps: readonly Overlap[]): ReportedOverlap[] =>
    overlaps.map((overlap) => ({ ...overlap, row }))
  return mergeOverlaps([
    ...leaseOverlaps(history).map((overlap) => ({ ...overlap, row: overlap.key })),
    ...inRow(ROW_NAMES.latches, earlyLatches(history)),
    ...inRow(ROW_NAMES.semaphores, unleasedPermitExcesses(history)),
    ...inRow(ROW_NAMES.sharedLatches, earlySharedLatches(history)),
    ...inRow(ROW_NAMES.sharedSemaphores, sharedExcesses(history)),
  ])
})

/** Returns the time used to assign an overlap to a fault: the time of its cause, or else its start. */
export function attributionTime({ cause, from }: Overlap): number {
  return cause?.lostAt ?? from
}

/** Returns the total length of the spans. */
export function totalMs(overlaps: readonly Span[]): number {
  return overlaps.reduce((sum, { from, to }) => sum + to - from, 0)
}

function mergeOverlaps(overlaps: readonly ReportedOverlap[]): ReportedOverlap[] {
  const result: ReportedOverlap[] = []
  const lastIndexById = new Map<string, number>()
  for (const next of [...overlaps].sort((a, b) => a.from - b.from)) {
    const id = `${next.key} ${next.cause?.why ?? ''}`
    const index = lastIndexById.get(id) ?? -1
    const last = result[index]
    if (last === undefined || last.to < next.from) lastIndexById.set(id, result.push(next) - 1)
    else {
      const calls = [...new Set([...last.calls, ...next.calls])]
      result[index] = { ...last, to: Math.max(last.to, next.to), calls }
    }
  }
  return result
}
