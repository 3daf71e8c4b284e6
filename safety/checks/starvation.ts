/**
 * Checks the starvation bound: once the longest waiter has been overtaken for about a second, later callers
 * are served after it. Every waiter eventually becomes the longest waiter, so the bound covers all of them.
 */
import type { Finding } from './findings.js'
import { addRunningTime, isLongStall, mergeSpans, intersects, type Span } from '../history/intervals.js'
import type { Attempt, FaultSpan, Hold, History } from '../history/history.js'
import { starvationBoundedLocks } from '../workloads/lock-specs.js'

/**
 * The name of the fault that adds latency to one worker while the others compete. The starvation bound still
 * applies during this fault.
 */
export const DISTANT_WORKER = 'one worker distant, the others busy'

/** The library's one-second threshold, plus a second for a poll and the reservation's round trip. */
const GRACE_MS = 2_000
/**
 * Calls that began within this time of each other count as simultaneous, because the server orders waiters by
 * reported wait times, which lag.
 */
const TIE_MS = 1_000
/**
 * How many grants made before a waiter's reservation may be recorded after it: one for each permit of the
 * largest semaphore.
 */
const MAX_IN_FLIGHT_GRANTS = 3
/** Connections and subscriptions are restored within this time after a fault. */
const RECOVERY_MS = 2_000
/** A waiter that stalls for this long may lose its reservation. */
const STALL_MS = 1_000
/**
 * A hold of this length may suspend a reservation. The library suspends it after a second without a release,
 * and may notice a release half a second late.
 */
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
    .filter((hold) => hold.grantedAt < wait.to && mustYieldTo(hold.attempt, waiter))
  if (overtakers.length <= MAX_IN_FLIGHT_GRANTS) return []
  const stalls = mergeSpans(
    [...history.stalls(process), ...history.stalls('world'), ...history.slowPolls]
      .filter(isLongStall)
      .filter((stall) => intersects(stall, wait)),
  )
  const exemptSpans = [
    ...attempts
      .filter((other) => other !== waiter && other.invokedAt < invokedAt + TIE_MS)
      .map((other) => ({ from: other.invokedAt, to: endOf(history, other) })),
    ...outages(history.faultsOn(process), RECOVERY_MS),
    ...stalls.filter(({ from, to }) => to - from >= STALL_MS),
    ...(waiter.side === 'write' || waiter.permits > 1 ? suspendedReservationSpans(history, lock) : []),
  ]
  return gapsIn(wait, exemptSpans).flatMap((span) => {
    const lateGrants = grantsAfterGrace(overtakers, span, stalls)
    const violatingGrant = lateGrants[MAX_IN_FLIGHT_GRANTS]
    if (violatingGrant === undefined) return []
    const message = `${String(lateGrants.length)} later calls were granted before ${call}, which had been overtaken for over ${String(GRACE_MS)} ms`
    return [
      {
        check: 'starvation',
        lock,
        at: violatingGrant.grantedAt,
        message,
        calls: [call, violatingGrant.call],
      },
    ]
  })
}

function outages(faults: readonly FaultSpan[], recoveryMs: number): Span[] {
  return faults
    .filter(({ fault }) => fault !== DISTANT_WORKER)
    .map(({ from, to }) => ({ from, to: to + recoveryMs }))
}

/**
 * Returns the spans in which the reservation of a writer or a multi-permit request may be suspended. That
 * happens during a long hold, and for up to the same time afterwards. Faults count too, because they can
 * leave a holder on the server that the history does not show.
 */
function suspendedReservationSpans(history: History, lock: string): Span[] {
  const longHolds = history
    .holdsOf(lock)
    .map(({ grantedAt, released, ownership }) => ({ from: grantedAt, to: released?.at ?? ownership.until }))
    .filter(({ from, to }) => to - from >= LONG_HOLD_MS)
  return [
    ...longHolds.map(({ from, to }) => ({ from, to: to + (to - from) })),
    ...outages(history.faults, history.config.longestTtlMs),
  ]
}

/**
 * Whether a call has to let `waiter` go first. Re-entries and single attempts are exempt, and so is a reader
 * if the waiter is also a reader.
 */
function mustYieldTo({ parent, waitMs, invokedAt, side }: Attempt, waiter: Attempt): boolean {
  const areBothReaders = side === 'read' && waiter.side === 'read'
  return parent === undefined && waitMs > 0 && invokedAt >= waiter.invokedAt + TIE_MS && !areBothReaders
}

/**
 * Returns the grants in the span that came after the grace period. The grace period begins with the first
 * grant in the span, and stalls extend it.
 */
function grantsAfterGrace(overtakers: readonly Hold[], { from, to }: Span, stalls: readonly Span[]): Hold[] {
  const grantsInSpan = overtakers.filter(({ grantedAt }) => grantedAt >= from && grantedAt < to)
  const dueAt = addRunningTime(grantsInSpan[0]?.grantedAt ?? to, GRACE_MS, stalls)
  return grantsInSpan.filter(({ grantedAt }) => grantedAt > dueAt)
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
