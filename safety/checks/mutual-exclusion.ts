/**
 * Mutual exclusion checks: compares the spans in which workers believed that they held a lock with each other
 * and with the server.
 */
import { excusesOf, isExcused, removalsOf, type Excuse } from './excuses.js'
import type { Finding } from './findings.js'
import { intersection, type Span } from '../history/intervals.js'
import type { Overlap } from './overlaps.js'
import { believedSpan, type Attempt, type Hold, type Snapshot, type History } from '../history/history.js'
import { isShared } from '../workloads/lock-specs.js'

/** Returns the spans in which two callers held one lock, or more permits were held than exist. */
export function leaseOverlaps(history: History): Overlap[] {
  return history.simpleLockNames.flatMap((lock) => {
    const permits = history.spec(lock)?.permits
    const holds = history.holdsOf(lock)
    let activeHolds: Hold[] = []
    return holds.flatMap((hold, i) => {
      activeHolds = [...activeHolds.filter((other) => believedSpan(other).to > hold.grantedAt), hold]
      const untilNext = { from: hold.grantedAt, to: holds[i + 1]?.grantedAt ?? Infinity }
      if (permits !== undefined) return findExcessSpans(history, { holds: activeHolds, permits }, untilNext)
      return activeHolds
        .filter((other) => mustExcludeEachOther(history, other, hold))
        .flatMap((other) =>
          findExcessSpans(history, { holds: [other, hold], permits: 1 }, believedSpan(hold)),
        )
    })
  })
}

/**
 * Whether two holds must exclude each other. Readers and nested calls do not. Callers in a local hand-over do,
 * although they share an owner.
 */
function mustExcludeEachOther(history: History, first: Hold, second: Hold): boolean {
  if (first.attempt.side === 'read' && second.attempt.side === 'read') return false
  return history.root(first.attempt) !== history.root(second.attempt)
}

/** A set of granted holds, and the number of permits that they may have in total (1 for a lock). */
interface CompetingHolds {
  readonly holds: readonly Hold[]
  readonly permits: number
}

/**
 * Returns the parts of the span in which the holds exceed the permits, split wherever a hold or an excuse
 * starts or ends.
 */
function findExcessSpans(history: History, { holds, permits }: CompetingHolds, span: Span): Overlap[] {
  if (totalPermits(holds) <= permits) return []
  const edges = holds
    .flatMap((hold) => [believedSpan(hold), ...excusesOf(history, hold)])
    .map((activeSpan) => intersection(activeSpan, span))
    .flatMap(({ from, to }) => (from < to ? [from, to] : []))
  const times = [...new Set(edges)].sort((a, b) => a - b)
  return times.flatMap((from, i) => {
    const to = times[i + 1] ?? from
    const active = holds.filter((hold) => believedSpan(hold).to > from)
    const over = totalPermits(active) - permits
    if (to === from || over <= 0) return []
    const cause = causeOf(history, active, { at: from, over })
    return [{ key: active[0]?.lock ?? '', from, to, calls: active.map(({ call }) => call), cause }]
  })
}

function totalPermits(holds: readonly Hold[]): number {
  return holds.reduce((sum, { attempt }) => sum + attempt.permits, 0)
}

/** Returns an excuse that applies at time `at`, but only if faults may have removed at least `over` permits. */
function causeOf(
  history: History,
  holds: readonly Hold[],
  { at, over }: { readonly at: number; readonly over: number },
): Excuse | undefined {
  let missingPermits = 0
  let firstExcuse: Excuse | undefined
  for (const hold of holds) {
    const excuses = excusesOf(history, hold).filter(({ from, to }) => from <= at && at < to)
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

/** Checks that every server snapshot taken entirely within a hold shows that hold's owner. */
export function checkServerState(history: History): Finding[] {
  return history.simpleLockNames.flatMap((lock) => {
    const snapshots = history.snapshots.filter((snapshot) => snapshot.lock === lock)
    return history.holdsOf(lock).flatMap((hold) => checkHoldAgainstSnapshots(history, hold, snapshots))
  })
}

function checkHoldAgainstSnapshots(history: History, hold: Hold, snapshots: readonly Snapshot[]): Finding[] {
  const { from, to } = believedSpan(hold)
  for (let index = firstAfter(snapshots, from); index < snapshots.length; index++) {
    const snapshot = snapshots[index]
    if (snapshot === undefined || snapshot.to >= to) break
    if (isShown(history, hold, snapshot) || isExcused(history, hold, snapshot)) continue
    const holderNames = snapshot.holders.map(({ field }) => field).join(' and ')
    const message = `call ${hold.call} believes that it holds the lock, but the server shows ${holderNames === '' ? 'no holder' : holderNames}`
    return [{ check: 'server', lock: hold.lock, at: snapshot.from, message, calls: [hold.call] }]
  }
  return []
}

function isShown(history: History, { lock, fields }: Hold, { holders }: Snapshot): boolean {
  const hasAllFields = fields.every((field) =>
    holders.some((holder) => holder.field === field && holder.count > 0),
  )
  // No operation on an exclusive lock may leave a second holder on the server.
  return hasAllFields && (holders.length === fields.length || isShared(history.spec(lock)))
}

/**
 * Returns the index of the first snapshot that began after `at`. Snapshots are sequential, so a binary search
 * works.
 */
function firstAfter(snapshots: readonly Snapshot[], at: number): number {
  let low = 0
  let high = snapshots.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((snapshots[middle]?.from ?? Infinity) > at) high = middle
    else low = middle + 1
  }
  return low
}

/** Checks that a lease is reported as stolen only after a loss that hit it. */
export function checkStolenLeases(history: History): Finding[] {
  const stolen = history.holds.filter((hold) => stolenAt(hold) !== undefined)
  const explained = stolen.filter((hold) =>
    [...removalsOf(history, hold), ...excusesOf(history, hold)].some(
      ({ from }) => from <= (stolenAt(hold) ?? 0),
    ),
  )
  const calls = new Set(explained.map(({ attempt }) => multiLockCallOf(attempt)))
  return stolen
    .filter(({ attempt }) => !calls.has(multiLockCallOf(attempt)))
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

/** Returns the multi-lock's call for a member, because a multi-lock is stolen when any member is. */
function multiLockCallOf({ whole, call }: Attempt): string {
  return whole ?? call
}

/**
 * Reports leases that were held again after their loss. Members of a lost multi-lock are exempt, since one more
 * renewal may reach them.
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
