/** Liveness checks: locks are granted again after faults, and calls settle in time. */
import type { Finding } from './findings.ts'
import { intersection, lengthInside, lengthOutside, intersects, type Span } from '../history/intervals.ts'
import { spansBlockedByRestoredEntries } from './restored-queue-entries.ts'
import {
  believedHeldSpan,
  type Attempt,
  type FaultSpan,
  type Hold,
  type History,
} from '../history/history.ts'

/** After a fault, a lock must be granted again within the longest TTL plus this slack. */
const REGRANT_SLACK_MS = 1_000
/**
 * How long after its own timeout a call may settle. The slack is generous because the check looks for hangs,
 * not slowness: the workers, their proxies and up to seven servers share one machine.
 */
const TIMEOUT_TOLERANCE_MS = 5_000
/**
 * A call without a timeout must settle within this time, not counting the time during which faults were
 * active.
 */
const MAX_WAIT_WITHOUT_TIMEOUT_MS = 40_000
/**
 * How long a call without a timeout may wait for a read/write lock that is free. The time that a call waits
 * for a held lock is checked separately, in `starvation.ts`.
 */
const READ_WRITE_WAIT_BOUND_MS = 10_000
/**
 * How long a multi-lock may hold one of its locks while it waits for the next one. Another caller may have to
 * wait this long for one of those locks, so shorter waits do not indicate a stuck lock.
 */
const MAX_MEMBER_WAIT_MS = 2_000

/** How long a lock stayed unheld after a fault ended. */
export interface Regrant {
  readonly fault: FaultSpan
  readonly lock: string
  /** The time of the next grant, or undefined if there was none. */
  readonly at: number | undefined
  /**
   * The time from the end of the fault to the next acquisition in which no known cause kept the lock idle. The known
   * causes are a hold on the lock or one of its members, another fault, a stall of the test coordinator, a stale queue
   * entry that a failover restored, and a multi-lock waiting for one of its other locks.
   */
  readonly unexplainedMs: number
}

export function measureRegrants(history: History): Regrant[] {
  const healedFaults = history.faults.filter((fault) => fault.healed)
  return history.config.locks.flatMap(({ name: lock, members = [] }) => {
    const holds = history.holdsOf(lock)
    const memberHolds = members.flatMap(({ name }) => history.holdsOf(name))
    return healedFaults.map((fault) =>
      measureRegrant(history, { holds, parts: memberHolds }, { fault, lock }),
    )
  })
}

/**
 * Returns the time spans in which `lock` was idle because it is part of a multi-lock whose other locks were
 * not all free. This does not explain the idle time if a caller was waiting for only `lock`, so such waits
 * are left out.
 */
function spansBlockedByOtherMembers(history: History, lock: string, spanAfterFault: Span): Span[] {
  const multiLocks = history.config.locks.filter(({ members = [] }) =>
    members.some(({ name }) => name === lock),
  )
  if (multiLocks.length === 0) return []
  const singleLockWaitSpans = [...history.attempts.values()]
    .filter((attempt) => attempt.lock === lock && attempt.whole === undefined)
    .map(({ invokedAt, endedAt = history.end }) => ({ from: invokedAt, to: endedAt }))
    .filter((wait) => lengthInside(wait, [spanAfterFault]) > MAX_MEMBER_WAIT_MS)
  const otherMembers = multiLocks.flatMap(({ members = [] }) => members.filter(({ name }) => name !== lock))
  const heldSpans = otherMembers.flatMap(({ name }) =>
    history.holdsOf(name).map((hold) => intersection(believedHeldSpan(hold), spanAfterFault)),
  )
  return heldSpans.filter((span) => !singleLockWaitSpans.some((wait) => intersects(wait, span)))
}

function measureRegrant(
  history: History,
  { holds, parts }: { readonly holds: readonly Hold[]; readonly parts: readonly Hold[] },
  { fault, lock }: { readonly fault: FaultSpan; readonly lock: string },
): Regrant {
  const at = holds.find(({ grantedAt }) => grantedAt >= fault.to)?.grantedAt
  const spanUntilRegrant = { from: fault.to, to: at ?? history.end }
  const heldSpans = [...holds, ...parts]
    .filter(({ grantedAt }) => grantedAt < spanUntilRegrant.to)
    .map(believedHeldSpan)
    .filter(({ to }) => to > spanUntilRegrant.from)
  const excusedSpans = [
    ...history.faults,
    ...history.stalls('world'),
    ...spansBlockedByRestoredEntries(history, lock),
    ...spansBlockedByOtherMembers(history, lock, spanUntilRegrant),
  ].filter((span) => intersects(span, spanUntilRegrant))
  const unexplainedMs = lengthOutside(spanUntilRegrant, [...heldSpans, ...excusedSpans])
  return { fault, lock, at, unexplainedMs }
}

export function checkRegrant(history: History): Finding[] {
  const maxIdleMs = history.config.longestTtlMs + REGRANT_SLACK_MS
  return measureRegrants(history)
    .filter(({ unexplainedMs }) => unexplainedMs > maxIdleMs)
    .map(({ fault, lock, at = history.end, unexplainedMs: ms }) => ({
      check: 'regrant',
      lock,
      at,
      ms,
      calls: [],
      message: `the lock stayed unheld for ${ms.toFixed(0)} ms after the fault '${fault.fault}' ended`,
    }))
}

/**
 * Checks that every acquire call resolves or rejects in time. A call with a timeout must meet that timeout
 * even during faults. A call without a timeout has a fixed limit, and time during faults does not count.
 */
export function checkWaiting(history: History): Finding[] {
  return [...history.attempts.values()].flatMap((attempt) => {
    const exit = history.exits.get(attempt.process)
    const isUnsettled = attempt.endedAt === undefined
    if (isUnsettled && exit?.killed === true) return []
    const span = { from: attempt.invokedAt, to: attempt.endedAt ?? exit?.at ?? history.end }
    const maxWaitMs = waitLimitMs(history, attempt)
    const exitedWithPendingCall = isUnsettled && exit !== undefined
    // Return early if the call finished within its limit. This avoids computing how much of the wait was
    // caused by faults and stalls.
    if (span.to - span.from <= maxWaitMs && !exitedWithPendingCall) return []
    const waitedMs = waitCountedAgainstLimitMs(history, attempt, span)
    if (waitedMs <= maxWaitMs && !exitedWithPendingCall) return []
    const message = isUnsettled
      ? `call ${attempt.call} has not settled after ${waitedMs.toFixed(0)} ms`
      : `call ${attempt.call} settled after ${waitedMs.toFixed(0)} ms; the limit is ${maxWaitMs.toFixed(0)} ms`
    return [{ check: 'waiting', lock: attempt.lock, at: span.to, message, calls: [attempt.call] }]
  })
}

function waitLimitMs(history: History, { waitMs, lock }: Attempt): number {
  if (waitMs !== Infinity) return Math.max(waitMs, history.config.commandTimeoutMs) + TIMEOUT_TOLERANCE_MS
  return mayBeOvertaken(history, lock) ? READ_WRITE_WAIT_BOUND_MS : MAX_WAIT_WITHOUT_TIMEOUT_MS
}

function waitCountedAgainstLimitMs(history: History, { process, waitMs, lock }: Attempt, span: Span): number {
  const stalls = history.stalls(process)
  const faults = waitMs === Infinity ? history.faultsOn(process) : []
  const heldSpans =
    waitMs === Infinity && mayBeOvertaken(history, lock) ? history.holdsOf(lock).map(believedHeldSpan) : []
  return span.to - span.from - lengthInside(span, [...stalls, ...faults, ...heldSpans])
}

function mayBeOvertaken(history: History, lock: string): boolean {
  return history.spec(lock)?.kind === 'read-write'
}

export function checkFinalRound(history: History): Finding[] {
  const { drain, attempts, config } = history
  if (drain === undefined) return []
  const finalAttempts = [...attempts.values()].filter((attempt) => attempt.final)
  const attemptedLocks = new Set(finalAttempts.map(({ process, lock }) => `${process} ${lock}`))
  const refusedAttempts = finalAttempts.filter(({ hold }) => hold === undefined)
  const missingAttempts = drain.who.flatMap((process) =>
    config.locks
      .filter(({ name }) => !attemptedLocks.has(`${process} ${name}`))
      .map(({ name: lock }) => ({ process, lock, call: undefined })),
  )
  return [...refusedAttempts, ...missingAttempts].map(({ process, lock, call }) => ({
    check: 'final',
    lock,
    at: history.end,
    calls: call === undefined ? [] : [call],
    message: `worker ${process} did not acquire the lock in the final round`,
  }))
}
