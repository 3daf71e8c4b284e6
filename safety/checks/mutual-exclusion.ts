/**
 * Mutual exclusion checks. Each worker believes that it holds a lock for a certain time span. These checks
 * compare that span with the spans of other workers and with the server's snapshots.
 */
import { excusesGrant, excusesOf, isExcused, mayHaveLapsed, removalsOf, type Excuse } from './excuses.ts'
import type { Finding } from './findings.ts'
import { intersection, type Span } from '../history/intervals.ts'
import type { Overlap } from './overlaps.ts'
import { believedHeldSpan, type Attempt, type Hold, type Snapshot, type History } from '../history/history.ts'
import { isShared } from '../workloads/lock-specs.ts'

/** Returns the spans in which two callers held one lock, or more permits were held than exist. */
export function leaseOverlaps(history: History): Overlap[] {
  return history.simpleLockNames.flatMap((lock) => {
    const permits = history.spec(lock)?.permits
    const holds = history.holdsOf(lock)
    let activeHolds: Hold[] = []
    return holds.flatMap((hold, i) => {
      activeHolds = [
        ...activeHolds.filter((otherHold) => believedHeldSpan(otherHold).to > hold.grantedAt),
        hold,
      ]
      const spanUntilNextGrant = { from: hold.grantedAt, to: holds[i + 1]?.grantedAt ?? Infinity }
      if (permits !== undefined)
        return findExcessSpans(history, { holds: activeHolds, permits }, spanUntilNextGrant)
      return activeHolds
        .filter((otherHold) => mustExcludeEachOther(history, otherHold, hold))
        .flatMap((otherHold) =>
          findExcessSpans(history, { holds: [otherHold, hold], permits: 1 }, believedHeldSpan(hold)),
        )
    })
  })
}

/**
 * Whether two holds must not overlap. Two readers may overlap, and so may nested calls. Callers that hand a
 * lock over within a process must not overlap, although they share an owner ID.
 */
function mustExcludeEachOther(history: History, firstHold: Hold, secondHold: Hold): boolean {
  if (firstHold.attempt.side === 'read' && secondHold.attempt.side === 'read') return false
  return history.root(firstHold.attempt) !== history.root(secondHold.attempt)
}

/**
 * The acquisitions that compete for one lock or semaphore, and the total number of permits that they may hold
 * at once (1 for a lock).
 */
interface CompetingHolds {
  readonly holds: readonly Hold[]
  readonly permits: number
}

/**
 * Returns the parts of `span` in which more permits were held than exist. A new part begins whenever a holder
 * acquires or releases, or a period of possible data loss starts or ends.
 */
function findExcessSpans(history: History, { holds, permits }: CompetingHolds, span: Span): Overlap[] {
  if (totalPermits(holds) <= permits) return []
  const boundaryTimes = holds
    .flatMap((hold) => [believedHeldSpan(hold), ...excusesOf(history, hold)])
    .map((activeSpan) => intersection(activeSpan, span))
    .flatMap(({ from, to }) => (from < to ? [from, to] : []))
  const sortedBoundaries = [...new Set(boundaryTimes)].sort((a, b) => a - b)
  return sortedBoundaries.flatMap((from, i) => {
    const to = sortedBoundaries[i + 1] ?? from
    const activeHolds = holds.filter((hold) => believedHeldSpan(hold).to > from)
    const excessPermits = totalPermits(activeHolds) - permits
    if (to === from || excessPermits <= 0) return []
    const cause = findExplainingDataLoss(history, activeHolds, { at: from, over: excessPermits })
    return [{ key: activeHolds[0]?.lock ?? '', from, to, calls: activeHolds.map(({ call }) => call), cause }]
  })
}

function totalPermits(holds: readonly Hold[]): number {
  return holds.reduce((sum, { attempt }) => sum + attempt.permits, 0)
}

/**
 * Returns the injected data loss that explains why too many permits were held at time `at`. `over` is the
 * number of excess permits. Returns undefined if faults cannot have deleted that many permits.
 */
function findExplainingDataLoss(
  history: History,
  holds: readonly Hold[],
  { at, over }: { readonly at: number; readonly over: number },
): Excuse | undefined {
  let missingPermits = 0
  let firstExcuse: Excuse | undefined
  for (const hold of holds) {
    const excuses = excusesOf(history, hold)
      .filter(({ from, to }) => from <= at && at < to)
      .filter((excuse) => holds.every((other) => other === hold || excusesGrant(history, excuse, other)))
    const permits = excuses.reduce((sum, excuse) => sum + excuse.permits, 0)
    missingPermits += Math.min(hold.attempt.permits, permits)
    firstExcuse ??= excuses[0]
  }
  return missingPermits >= over ? firstExcuse : undefined
}

export function checkOverlap(history: History): Finding[] {
  return leaseOverlaps(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, calls, from, to }) => ({
      check: 'overlap',
      lock: key,
      at: from,
      ms: to - from,
      calls,
      message: `calls ${calls.join(' and ')} held the lock together for ${(to - from).toFixed(3)} ms`,
    }))
}

/** Checks that a lock's holder appears in every server snapshot that was taken while it held the lock. */
export function checkServerState(history: History): Finding[] {
  return history.simpleLockNames.flatMap((lock) => {
    const snapshots = history.snapshots.filter((snapshot) => snapshot.lock === lock)
    return history.holdsOf(lock).flatMap((hold) => checkHoldAgainstSnapshots(history, hold, snapshots))
  })
}

function checkHoldAgainstSnapshots(history: History, hold: Hold, snapshots: readonly Snapshot[]): Finding[] {
  const { from, to } = believedHeldSpan(hold)
  for (let index = firstSnapshotIndexAfter(snapshots, from); index < snapshots.length; index++) {
    const snapshot = snapshots[index]
    if (snapshot === undefined || snapshot.to >= to) break
    if (isHoldInSnapshot(history, hold, snapshot) || isExcused(history, hold, snapshot)) continue
    if (mayHaveLapsed(history, hold, snapshot)) continue
    const holderNames = snapshot.holders.map(({ field }) => field).join(' and ')
    const message = `call ${hold.call} believes that it holds the lock, but the server shows ${holderNames === '' ? 'no holder' : holderNames}`
    return [{ check: 'server', lock: hold.lock, at: snapshot.from, message, calls: [hold.call] }]
  }
  return []
}

function isHoldInSnapshot(history: History, { lock, fields }: Hold, { holders }: Snapshot): boolean {
  const hasAllFields = fields.every((field) =>
    holders.some((holder) => holder.field === field && holder.count > 0),
  )
  // The snapshot must list this holder. Unless the lock is shared, the snapshot must list no other holder.
  return hasAllFields && (holders.length === fields.length || isShared(history.spec(lock)))
}

/**
 * Returns the index of the first snapshot that began after `at`. Snapshots are sequential, so a binary search
 * works.
 */
function firstSnapshotIndexAfter(snapshots: readonly Snapshot[], at: number): number {
  let low = 0
  let high = snapshots.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((snapshots[middle]?.from ?? Infinity) > at) high = middle
    else low = middle + 1
  }
  return low
}

/** Checks that a lease is reported as stolen only if an injected fault had removed it from the server. */
export function checkStolenLeases(history: History): Finding[] {
  const stolenHolds = history.holds.filter((hold) => stolenAt(hold) !== undefined)
  const holdsStolenByFault = stolenHolds.filter((hold) =>
    [...removalsOf(history, hold), ...excusesOf(history, hold)].some(
      ({ from }) => from <= (stolenAt(hold) ?? 0),
    ),
  )
  const callsStolenByFault = new Set(holdsStolenByFault.map(({ attempt }) => multiLockCallOf(attempt)))
  return stolenHolds
    .filter(({ attempt }) => !callsStolenByFault.has(multiLockCallOf(attempt)))
    .map(({ call, lock, lost, released, grantedAt }) => ({
      check: 'theft',
      lock,
      at: lost?.at ?? released?.at ?? grantedAt,
      calls: [call],
      message: `the lease of call ${call} was reported as stolen, but no fault had removed it`,
    }))
}

function stolenAt({ lost, released }: Hold): number | undefined {
  if (lost?.reason === 'stolen') return lost.at
  return released?.outcome === 'stolen' ? released.at : undefined
}

/**
 * Returns the ID of the multi-lock call that made this acquire attempt, or the attempt's own call ID for a
 * single lock. The locks of a multi-lock are checked together, because losing any one of them causes the
 * whole multi-lock to be reported as stolen.
 */
function multiLockCallOf({ whole, call }: Attempt): string {
  return whole ?? call
}

/**
 * Reports a violation if a lease became valid again after it had been reported as lost. The individual locks
 * of a lost multi-lock are exempt, because a renewal that is already in flight may still extend them.
 */
export function checkRevival(history: History): Finding[] {
  return history.revived
    .filter(({ hold }) => hold.attempt.whole === undefined)
    .map(({ hold, at }) => ({
      check: 'revival',
      lock: hold.lock,
      at,
      calls: [hold.call],
      message: `call ${hold.call} held its lease again after the loss was signalled`,
    }))
}
