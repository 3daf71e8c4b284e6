/**
 * Collects the overlaps of a run with their causes. An overlap is a violation of mutual exclusion on a lock,
 * or the equivalent on a semaphore or latch. The report takes all its overlap figures from this list.
 */
import { unleasedPermitExcesses } from '../workloads/unleased-permits.ts'
import { cachePerHistory } from '../history/cached.ts'
import { sharedLatchesOpenedEarly, sharedSemaphoreExcesses } from '../workloads/shared-objects.ts'
import type { Span } from '../history/intervals.ts'
import { latchesOpenedEarly } from '../workloads/latches.ts'
import { leaseOverlaps } from './mutual-exclusion.ts'
import type { Cause } from './causes.ts'

/** A span with two holders, with too many permits in use, or with a latch that opened too early. */
export interface Overlap extends Span {
  /** The name of the lock, semaphore or latch. */
  readonly key: string
  /** The calls that held the lock or permits. Empty for latches and for semaphores without leases. */
  readonly calls: readonly string[]
  /** The data loss that explains the overlap, or undefined if no injected fault does. */
  readonly cause: { readonly why: Cause } | undefined
}

/** Returns all overlaps in time order. Adjacent overlaps with the same key and cause are merged. */
export const overlapsOf = cachePerHistory((history): readonly Overlap[] =>
  mergeOverlaps([
    ...leaseOverlaps(history),
    ...latchesOpenedEarly(history),
    ...unleasedPermitExcesses(history),
    ...sharedLatchesOpenedEarly(history),
    ...sharedSemaphoreExcesses(history),
  ]),
)

/** Returns the total length of the spans. */
export function totalMs(overlaps: readonly Span[]): number {
  return overlaps.reduce((sum, { from, to }) => sum + to - from, 0)
}

function mergeOverlaps(overlaps: readonly Overlap[]): Overlap[] {
  const merged: Overlap[] = []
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
