/**
 * Collects the overlaps of a run with their causes. An overlap is a violation of mutual exclusion on a lock,
 * or the equivalent on a semaphore or latch. The report takes all its overlap figures from this list.
 */
import { unleasedPermitExcesses } from '../workloads/unleased-permits.js'
import { cachePerHistory } from '../history/cached.js'
import { sharedLatchesOpenedEarly, sharedSemaphoreExcesses } from '../workloads/shared-objects.js'
import type { Span } from '../history/intervals.js'
import { latchesOpenedEarly } from '../workloads/latches.js'
import { leaseOverlaps } from './mutual-exclusion.js'
import type { Cause } from './causes.js'

/** A span with two holders, with too many permits in use, or with a latch that opened too early. */
export interface Overlap extends Span {
  /** The name of the lock, semaphore or latch. */
  readonly key: string
  /** The calls that held the lock or permits. Empty for latches and for semaphores without leases. */
  readonly calls: readonly string[]
  /** The data loss that explains the overlap, or undefined if no injected fault does. */
  readonly cause: { readonly why: Cause; readonly lostAt: number } | undefined
}

/**
 * The labels of the report table rows for workloads that create many short-lived locks, latches or
 * semaphores. Each of these workloads gets one row in total, instead of one row for each name.
 */
export const ROW_NAMES = {
  latches: 'count-down latches',
  semaphores: 'unleased permits',
  handOvers: 'hand-over locks',
  sharedLatches: 'shared latches',
  sharedSemaphores: 'shared permits',
} as const

/** A violation of mutual exclusion, together with the label of the report table row that lists it. */
export interface ReportedOverlap extends Overlap {
  readonly row: string
}

/** Returns all overlaps in time order. Adjacent overlaps with the same key and cause are merged. */
export const overlapsOf = cachePerHistory((history): readonly ReportedOverlap[] => {
  const assignToRow = (row: string, overlaps: readonly Overlap[]): ReportedOverlap[] =>
    overlaps.map((overlap) => ({ ...overlap, row }))
  return mergeOverlaps([
    ...leaseOverlaps(history).map((overlap) => ({ ...overlap, row: overlap.key })),
    ...assignToRow(ROW_NAMES.latches, latchesOpenedEarly(history)),
    ...assignToRow(ROW_NAMES.semaphores, unleasedPermitExcesses(history)),
    ...assignToRow(ROW_NAMES.sharedLatches, sharedLatchesOpenedEarly(history)),
    ...assignToRow(ROW_NAMES.sharedSemaphores, sharedSemaphoreExcesses(history)),
  ])
})

/**
 * Returns the timestamp that the report uses to assign an overlap (a violation of mutual exclusion) to a
 * fault. It is the time of the data loss that caused the overlap, or the overlap's start if the cause is
 * unknown.
 */
export function attributionTime({ cause, from }: Overlap): number {
  return cause?.lostAt ?? from
}

/** Returns the total length of the spans. */
export function totalMs(overlaps: readonly Span[]): number {
  return overlaps.reduce((sum, { from, to }) => sum + to - from, 0)
}

function mergeOverlaps(overlaps: readonly ReportedOverlap[]): ReportedOverlap[] {
  const merged: ReportedOverlap[] = []
  const lastIndexById = new Map<string, number>()
  for (const overlap of [...overlaps].sort((a, b) => a.from - b.from)) {
    const id = `${overlap.key} ${overlap.cause?.why ?? ''}`
    const index = lastIndexById.get(id) ?? -1
    const previousOverlap = merged[index]
    if (previousOverlap === undefined || previousOverlap.to < overlap.from)
      lastIndexById.set(id, merged.push(overlap) - 1)
    else {
      const calls = [...new Set([...previousOverlap.calls, ...overlap.calls])]
      merged[index] = { ...previousOverlap, to: Math.max(previousOverlap.to, overlap.to), calls }
    }
  }
  return merged
}
