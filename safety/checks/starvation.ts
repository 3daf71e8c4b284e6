/**
 * The starvation bound: once the longest waiter has been overtaken for about a second, later callers are served after
 * it. Every waiter becomes the longest one in turn, so that bounds them all.
 */
import type { Finding } from './findings.js'
import { addRunningTime, isLongStall, mergeSpans, intersects, type Span } from '../history/intervals.js'
import type { Attempt, FaultSpan, Hold, History } from '../history/history.js'
import { starvationBoundedLocks } from '../workloads/lock-specs.js'

/** The fault that makes one worker distant while the others compete. The bound holds during it. */
export const DISTANT_WORKER = 'one worker distant, the others busy'

/** The library's one-second threshold, plus a second for a poll and the reservation's round trip. */
const GRACE_MS = 2_000
/** Calls that began within this time of each other have no order: waits are compared by durations, which lag. */
const TIE_MS = 1_000
/** Grants that were made before the reservation may be recorded after it: one for each permit of the run. */
const IN_FLIGHT = 3
/** Connections and subscriptions are restored some time after a fault. */
const RECOVERY_MS = 2_000
/** A waiter that stalls for this long may lose its reservation. */
const STALL_MS = 1_000
/** The library gives way after a second without a release, and may notice a release half a second late. */
const LONG_HOLD_MS = 500

/** Reports each waiter that later callers kept overtaking while it was the longest waiter and could reach the server. */
export function checkStarvation(history: History): Finding[] {
  return starvationBoundedLocks(history.config.locks).flatMap(({ name }) => {
    const attempts = [...history.attempts.values()].filter(({ lock }) => lock === name)
    return attempts
      .filter(
        (attempt) => attempt.parent === undefined && endOf(history, attempt) - attempt.invokedAt > GRACE_MS,
      )
      .flatMap((waiter) => checkWaiter(history, waiter, attempts))
  })
}

function checkWaiter(history: History, waiter: Attempt, attempts: readonly Attempt[]): Finding[] {
  const { call, lock, process, invokedAt } = waiter
  const wait = { from: invokedAt, to: endOf(history, waiter) }
  const overtakers = history
    .holdsOf(lock)
    .filter((hold) => hold.grantedAt < wait.to && isBoundBy(hold.attempt, waiter))
  if (overtakers.length <= IN_FLIGHT) return []
  const stalls = mergeSpans(
    [...history.stalls(process), ...history.stalls('world'), ...history.slowPolls]
      .filter(isLongStall)
      .filter((stall) => intersects(stall, wait)),
  )
  const exempt = [
    ...attempts
      .filter((other) => other !== waiter && other.invokedAt < invokedAt + TIE_MS)
      .map((other) => ({ from: other.invokedAt, to: endOf(history, other) })),
    ...outages(history.faultsOn(process), RECOVERY_MS),
    ...stalls.filter(({ from, to }) => to - from >= STALL_MS),
    ...(waiter.side === 'write' || waiter.permits > 1 ? givingWay(history, lock) : []),
  ]
  return gapsIn(wait, exempt).flatMap((span) => {
    const late = afterGrace(overtakers, span, stalls)
    const last = late[IN_FLIGHT]
    if (last === undefined) return []
    const message = `${String(late.length)} later calls were granted before ${call}, which had been overtaken for over ${String(GRACE_MS)} ms`
    return [{ check: 'starvation', lock, at: last.grantedAt, message, calls: [call, last.call] }]
  })
}

function outages(faults: readonly FaultSpan[], recoveryMs: number): Span[] {
  return faults
    .filter(({ fault }) => fault !== DISTANT_WORKER)
    .map(({ from, to }) => ({ from, to: to + recoveryMs }))
}

/**
 * The reservation of a writer or a large request gives way if no holder leaves, for at most as long again. A fault on
 * any worker can leave a holder on the server that the history does not show.
 */
function givingWay(history: History, lock: string): Span[] {
  const long = history
    .holdsOf(lock)
    .map(({ grantedAt, released, ownership }) => ({ from: grantedAt, to: released?.at ?? ownership.until }))
    .filter(({ from, to }) => to - from >= LONG_HOLD_MS)
  return [
    ...long.map(({ from, to }) => ({ from, to: to + (to - from) })),
    ...outages(history.faults, history.config.longestTtlMs),
  ]
}

/** Re-entry and single attempts are exempt, and readers take nothing from a reader. */
function isBoundBy({ parent, waitMs, invokedAt, side }: Attempt, waiter: Attempt): boolean {
  const shares = side === 'read' && waiter.side === 'read'
  return parent === undefined && waitMs > 0 && invokedAt >= waiter.invokedAt + TIE_MS && !shares
}

/** The grants in `span` that came after the grace period. It begins with the first of them, and stalls extend it. */
function afterGrace(overtakers: readonly Hold[], { from, to }: Span, stalls: readonly Span[]): Hold[] {
  const inside = overtakers.filter(({ grantedAt }) => grantedAt >= from && grantedAt < to)
  const dueAt = addRunningTime(inside[0]?.grantedAt ?? to, GRACE_MS, stalls)
  return inside.filter(({ grantedAt }) => grantedAt > dueAt)
}

/** The parts of `span` that none of the others covers. */
function gapsIn(span: Span, others: readonly Span[]): Span[] {
  const covered = mergeSpans(others.filter((other) => intersects(other, span)))
  const starts = [span.from, ...covered.map(({ to }) => to)]
  return starts
    .map((from, i) => ({ from, to: covered[i]?.from ?? span.to }))
    .filter(({ from, to }) => from < to)
}

function endOf(history: History, { endedAt, process }: Attempt): number {
  return endedAt ?? history.exits.get(process)?.at ?? history.end
}
