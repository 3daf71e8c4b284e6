/**
 * Checks that no waiter starves. Later callers may overtake the oldest waiter for about a second, and must
 * then queue behind it. Every waiter eventually becomes the oldest, so this rule protects all waiters.
 */
import type { Finding } from './findings.ts'
import { addRunningTime, isLongStall, mergeSpans, intersects, type Span } from '../history/intervals.ts'
import {
  believedHeldSpan,
  type Attempt,
  type FaultSpan,
  type Hold,
  type History,
} from '../history/history.ts'
import { LONGEST_TTL_MS } from '../worker/plan.ts'
import { isShared, starvationBoundedLocks } from '../workloads/lock-specs.ts'

/**
 * The name of the fault that slows one worker's network while the other workers compete at full speed. Unlike
 * other faults, it does not excuse starvation.
 */
export const HIGH_LATENCY_FAULT_NAME = 'one worker distant, the others busy'

/**
 * How long later callers may keep overtaking a waiter. After one second, the library reserves the lock for
 * the waiter. The checker allows one more second for the waiter's next request to bring that reservation to
 * the server.
 */
const OVERTAKING_GRACE_MS = 2_000
/**
 * Calls that began within this time of each other may be served in either order. Each waiter reports to the
 * server how long it has waited, and network delays make those reports imprecise.
 */
const SIMULTANEOUS_WITHIN_MS = 1_000
/** No shorter wait can be reported as starved. */
const REPORTED_AFTER_MS = SIMULTANEOUS_WITHIN_MS + OVERTAKING_GRACE_MS
/**
 * How many later callers may still get the lock after the library has reserved it for a starving waiter.
 * Their requests may have been sent before the reservation took effect. The value is the permit count of the
 * largest semaphore in the run.
 */
const MAX_IN_FLIGHT_GRANTS = 3
/** A process hands the lock to its own callers for 10 ms after a grant. The last of them may need a command. */
const TURN_MS = 20
/** Connections and subscriptions are restored within this time after a fault. */
const RECOVERY_MS = 2_000
/**
 * The library reserves the lock for a starving waiter. That reservation may expire if the waiter's process
 * stalls for this long.
 */
const RESERVATION_LOSING_STALL_MS = 1_000
/**
 * A critical section of this length may make a writer or large request give way. It does so after a second, and
 * may see a release up to 500 ms late.
 */
const LONG_HOLD_MS = 500
/**
 * How long a fault excuses the starvation of writers and large requests. It can leave a holder that the history
 * does not show, which lasts for one TTL and causes a pause of twice that time.
 */
export const WRITER_RECOVERY_MS = 3 * LONGEST_TTL_MS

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
          attempt.parent === undefined &&
          waitEndOf(history, attempt) - attempt.invokedAt > OVERTAKING_GRACE_MS,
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
  const stalls = longStallsIn(history, process, waitSpan)
  const exemptSpans = [
    ...attempts
      .filter(
        (otherAttempt) =>
          otherAttempt !== waiter && otherAttempt.invokedAt < invokedAt + SIMULTANEOUS_WITHIN_MS,
      )
      .map((other) => ({ from: other.invokedAt, to: waitEndOf(history, other) })),
    ...outageSpansOf(history.faultsOn(process), RECOVERY_MS),
    ...stalls.filter(losesReservation),
    ...(isWriter(waiter) ? pauseSpans(history, lock) : []),
  ]
  return gapsIn(waitSpan, exemptSpans).flatMap((span) => {
    const lateGrants = grantsAfterGrace(overtakingHolds, span, stalls).filter(
      (hold) => !isTurnOfOlderProcess(history, hold, waiter, attempts),
    )
    const violatingGrant = lateGrants[MAX_IN_FLIGHT_GRANTS]
    if (violatingGrant === undefined) return []
    const message = `${String(lateGrants.length)} later calls were granted before ${call}, which had been overtaken for over ${String(OVERTAKING_GRACE_MS)} ms`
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

/** How often the writers of a read/write lock, or the large requests of a semaphore, had to wait. */
export interface WriterWaits {
  readonly lock: string
  readonly total: number
  /** The waits that nothing would have excused for as long as it takes to report starvation. */
  readonly judged: number
}

/** Counts the waits of writers on each shared lock. A writer waits if another caller holds the lock before its call ends. */
export function countWriterWaits(history: History): WriterWaits[] {
  return starvationBoundedLocks(history.config.locks)
    .filter(isShared)
    .map(({ name: lock }) => {
      const pauses = mergeSpans(pauseSpans(history, lock))
      const heldSpans = mergeSpans(history.holdsOf(lock).map(believedHeldSpan))
      const waits = [...history.attempts.values()]
        .filter(
          (attempt) =>
            attempt.lock === lock &&
            isWriter(attempt) &&
            attempt.parent === undefined &&
            attempt.waitMs > REPORTED_AFTER_MS,
        )
        .filter((attempt) =>
          heldSpans.some(({ from, to }) => from < waitEndOf(history, attempt) && attempt.invokedAt < to),
        )
      const judged = waits.filter((waiter) => wouldBeReported(history, waiter, pauses))
      return { lock, total: waits.length, judged: judged.length }
    })
}

/** Whether the check would have reported the writer before it gave up, if later callers had kept overtaking it. */
function wouldBeReported(
  history: History,
  { process, invokedAt, waitMs }: Attempt,
  pauses: readonly Span[],
): boolean {
  const isExcused = (to: number, excuses: readonly Span[]): boolean =>
    excuses.some((excuse) => intersects(excuse, { from: invokedAt, to }))
  if (isExcused(invokedAt, pauses)) return false
  const givesUpAt = Math.min(invokedAt + waitMs, history.drain?.at ?? history.end)
  const stalls = longStallsIn(history, process, { from: invokedAt, to: givesUpAt })
  const reportedAt = addRunningTime(invokedAt + SIMULTANEOUS_WITHIN_MS, OVERTAKING_GRACE_MS, stalls)
  return reportedAt < givesUpAt && !isExcused(reportedAt, [...pauses, ...stalls.filter(losesReservation)])
}

/** Whether the call holds back callers for which there is room: it asks for the write lock or several permits. */
function isWriter({ side, permits }: Attempt): boolean {
  return side === 'write' || permits > 1
}

function longStallsIn(history: History, process: string, span: Span): Span[] {
  return mergeSpans(
    [...history.stalls(process), ...history.stalls('world'), ...history.slowPolls]
      .filter(isLongStall)
      .filter((stall) => intersects(stall, span)),
  )
}

function losesReservation({ from, to }: Span): boolean {
  return to - from >= RESERVATION_LOSING_STALL_MS
}

function outageSpansOf(faults: readonly FaultSpan[], recoveryMs: number): Span[] {
  return faults
    .filter(({ fault }) => fault !== HIGH_LATENCY_FAULT_NAME)
    .map(({ from, to }) => ({ from, to: to + recoveryMs }))
}

/**
 * Returns the periods in which a lock may have a pause, in which no writer or large request reserves. A pause lasts twice as
 * long as a writer or large request was blocked.
 */
function pauseSpans(history: History, lock: string): Span[] {
  const longHolds = history
    .holdsOf(lock)
    .map(({ grantedAt, released, ownership }) => ({ from: grantedAt, to: released?.at ?? ownership.until }))
    .filter(({ from, to }) => to - from >= LONG_HOLD_MS)
  return [
    ...longHolds.map(({ from, to }) => ({ from, to: to + 2 * (to - from) })),
    ...outageSpansOf(history.faults, WRITER_RECOVERY_MS),
  ]
}

/**
 * Whether a call must not be granted the lock before `waiter`. The rule does not apply to re-entries, to
 * calls that try only once, or to a reader when the waiter is also a reader.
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
 * Whether the hold is the turn of a process that was ahead of `waiter` in a waitlist. A process keeps its place from one
 * call to the next, for as long as some call waits and none is granted.
 */
function isTurnOfOlderProcess(
  history: History,
  hold: Hold,
  waiter: Attempt,
  attempts: readonly Attempt[],
): boolean {
  const { process, lock, grantedAt, attempt } = hold
  const kind = history.config.locks.find(({ name }) => name === lock)?.kind ?? ''
  const usesWaitlist = ({ side, waitMs, parent }: Attempt): boolean =>
    (side === 'write' || ['lock', 'mutex', 'fenced'].includes(kind)) && waitMs > 100 && parent === undefined
  if (history.config.hasWaitlists !== true || process === waiter.process || !usesWaitlist(waiter))
    return false
  const waits = attempts
    .filter((other) => other.process === process && usesWaitlist(other))
    .map((other) => ({ from: other.invokedAt, to: waitEndOf(history, other) }))
  const hasHadTurn = history
    .holdsOf(lock)
    .some(
      (other) =>
        other.process === process &&
        other.grantedAt > waiter.invokedAt &&
        other.grantedAt < grantedAt - TURN_MS,
    )
  return (
    usesWaitlist(attempt) &&
    !hasHadTurn &&
    gapsIn({ from: waiter.invokedAt, to: grantedAt }, waits).length === 0
  )
}

/**
 * Returns the acquisitions that overtook the waiter after the grace period had ended. The grace period starts
 * when the waiter is first overtaken in the span, and lasts `OVERTAKING_GRACE_MS` plus any process stalls.
 */
function grantsAfterGrace(
  overtakingHolds: readonly Hold[],
  { from, to }: Span,
  stalls: readonly Span[],
): Hold[] {
  const grantsInSpan = overtakingHolds.filter(({ grantedAt }) => grantedAt >= from && grantedAt < to)
  const graceEndsAt = addRunningTime(grantsInSpan[0]?.grantedAt ?? to, OVERTAKING_GRACE_MS, stalls)
  return grantsInSpan.filter(({ grantedAt }) => grantedAt > graceEndsAt)
}

/** Returns the parts of `span` that are outside all of `coveringSpans`. */
function gapsIn(span: Span, coveringSpans: readonly Span[]): Span[] {
  const coveredSpans = mergeSpans(coveringSpans.filter((other) => intersects(other, span)))
  const gapStarts = [span.from, ...coveredSpans.map(({ to }) => to)]
  return gapStarts
    .map((from, i) => ({ from, to: coveredSpans[i]?.from ?? span.to }))
    .filter(({ from, to }) => from < to)
}

function waitEndOf(history: History, { endedAt, process }: Attempt): number {
  return endedAt ?? history.exits.get(process)?.at ?? history.end
}
