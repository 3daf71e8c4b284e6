/**
 * Checks that no waiter starves. Once later callers have overtaken the longest waiter for about a second,
 * they must queue behind that waiter. Every waiter eventually becomes the longest waiter, so all are
 * protected.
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

/**
 * How long a waiter may be overtaken. The library reserves the lock for the waiter after one second. Another
 * second is allowed for the waiter's next poll and for the reservation's round trip.
 */
const GRACE_MS = 2_000
/**
 * Calls that began within this time of each other count as simultaneous. The server orders waiters by the
 * wait times that they report, and those reports arrive with a delay.
 */
const SIMULTANEOUS_WITHIN_MS = 1_000
/**
 * How many overtaking grants are tolerated. They may have been in flight when the waiter's reservation took
 * effect: at most one for each permit of the largest semaphore.
 */
const MAX_IN_FLIGHT_GRANTS = 3
/** Connections and subscriptions are restored within this time after a fault. */
const RECOVERY_MS = 2_000
/** A waiter that stalls for this long may lose its reservation. */
const RESERVATION_LOSING_STALL_MS = 1_000
/**
 * A hold that lasts this long may make the library suspend a waiter's reservation. The library does so after
 * a second without a release, but may notice a release half a second late.
 */
const LONG_HOLD_MS = 500

/**
 * Reports starved waiters. A waiter is starved if later callers keep overtaking it although it has waited
 * longest and can reach the server.
 */
export function checkStarvation(history: History): Finding[] {
  return starvationBoundedLocks(history.config.locks).flatMap(({ name }) => {
    const attempts = [...history.attempts.values()].filter(({ lock }) => lock === name)
    return attempts
      .filter(
        (attempt) =>
          attempt.parent === undefined && waitEndOf(history, attempt) - attempt.invokedAt > GRACE_MS,
      )
      .flatMap((waiter) => checkWaiter(history, waiter, attempts))
  })
}

function checkWaiter(history: History, waiter: Attempt, attempts: readonly Attempt[]): Finding[] {
  const { call, lock, process, invokedAt } = waiter
  const waitSpan = { from: invokedAt, to: waitEndOf(history, waiter) }
  const overtakingHolds = history
    .holdsOf(lock)
    .filter((hold) => hold.grantedAt < waitSpan.to && mustYieldTo(hold.attempt, waiter))
  if (overtakingHolds.length <= MAX_IN_FLIGHT_GRANTS) return []
  const stalls = mergeSpans(
    [...history.stalls(process), ...history.stalls('world'), ...history.slowPolls]
      .filter(isLongStall)
      .filter((stall) => intersects(stall, waitSpan)),
  )
  const exemptSpans = [
    ...attempts
      .filter((other) => other !== waiter && other.invokedAt < invokedAt + SIMULTANEOUS_WITHIN_MS)
      .map((other) => ({ from: other.invokedAt, to: waitEndOf(history, other) })),
    ...outages(history.faultsOn(process), RECOVERY_MS),
    ...stalls.filter(({ from, to }) => to - from >= RESERVATION_LOSING_STALL_MS),
    ...(waiter.side === 'write' || waiter.permits > 1 ? suspendedReservationSpans(history, lock) : []),
  ]
  return gapsIn(waitSpan, exemptSpans).flatMap((span) => {
    const lateGrants = grantsAfterGrace(overtakingHolds, span, stalls)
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
 * Returns the spans in which the library may suspend the reservation of a writer or of a request for several
 * permits. A suspension lasts for a long hold, and for up to the same duration afterwards. Faults are
 * included, because they can leave a holder on the server that the history does not show.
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
  return (
    parent === undefined &&
    waitMs > 0 &&
    invokedAt >= waiter.invokedAt + SIMULTANEOUS_WITHIN_MS &&
    !areBothReaders
  )
}

/**
 * Returns the grants in the span that came after the grace period. The grace period begins with the first
 * grant in the span, and stalls extend it.
 */
function grantsAfterGrace(
  overtakingHolds: readonly Hold[],
  { from, to }: Span,
  stalls: readonly Span[],
): Hold[] {
  const grantsInSpan = overtakingHolds.filter(({ grantedAt }) => grantedAt >= from && grantedAt < to)
  const graceEndsAt = addRunningTime(grantsInSpan[0]?.grantedAt ?? to, GRACE_MS, stalls)
  return grantsInSpan.filter(({ grantedAt }) => grantedAt > graceEndsAt)
}

/** The parts of `span` that none of the others covers. */
function gapsIn(span: Span, others: readonly Span[]): Span[] {
  const coveredSpans = mergeSpans(others.filter((other) => intersects(other, span)))
  const gapStarts = [span.from, ...coveredSpans.map(({ to }) => to)]
  return gapStarts
    .map((from, i) => ({ from, to: coveredSpans[i]?.from ?? span.to }))
    .filter(({ from, to }) => from < to)
}

function waitEndOf(history: History, { endedAt, process }: Attempt): number {
  return endedAt ?? history.exits.get(process)?.at ?? history.end
}
