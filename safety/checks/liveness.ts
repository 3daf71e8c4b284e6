/** Liveness checks: locks are granted again after faults, and calls settle in time. */
import type { Finding } from './findings.js'
import { intersection, lengthInside, lengthOutside, intersects, type Span } from '../history/intervals.js'
import { blockedByRestoredEntries } from './restored-queue-entries.js'
import { believedSpan, type Attempt, type FaultSpan, type Hold, type History } from '../history/history.js'

/** After a fault, a lock must be granted again within the longest TTL plus this slack. */
const REGRANT_SLACK_MS = 1_000
/**
 * How long after its own timeout a call may settle. The slack is generous because the check looks for hangs,
 * not slowness: the workers, their proxies and up to seven servers share one machine.
 */
const SETTLE_SLACK_MS = 5_000
/** An unlimited wait must end within this much fault-free time. */
const UNLIMITED_WAIT_BOUND_MS = 40_000
/**
 * The limit for an unlimited wait on a read/write lock, counting only time in which the lock was free.
 * `starvation.ts` bounds the rest.
 */
const READ_WRITE_WAIT_BOUND_MS = 10_000
/**
 * How long a multi-lock may hold one member while it waits for the next. Shorter waits for a member are
 * expected.
 */
const MEMBER_STEP_MS = 2_000

/** How long a lock stayed unheld after a fault ended. */
export interface Regrant {
  readonly fault: FaultSpan
  readonly lock: string
  /** The time of the next grant, or undefined if there was none. */
  readonly at: number | undefined
  /** The time until that grant, excluding time in which the lock or one of its members was held. */
  readonly idleMs: number
  /**
   * `idleMs` excluding other faults, coordinator stalls, restored queue entries and waits for other multi-lock
   * members.
   */
  readonly unexplainedMs: number
}

export function measureRegrants(history: History): Regrant[] {
  const healedFaults = history.faults.filter((fault) => fault.healed)
  return history.config.locks.flatMap(({ name: lock, members = [] }) => {
    const holds = history.holdsOf(lock)
    const parts = members.flatMap(({ name }) => history.holdsOf(name))
    return healedFaults.map((fault) => measureRegrant(history, { holds, parts }, { fault, lock }))
  })
}

/**
 * Returns the spans in which a member of a multi-lock may legitimately be unheld: another member was held,
 * and no caller was waiting for this member on its own.
 */
function spansBlockedByOtherMembers(history: History, lock: string, afterFault: Span): Span[] {
  const multiLocks = history.config.locks.filter(({ members = [] }) =>
    members.some(({ name }) => name === lock),
  )
  if (multiLocks.length === 0) return []
  const directWaits = [...history.attempts.values()]
    .filter((attempt) => attempt.lock === lock && attempt.whole === undefined)
    .map(({ invokedAt, endedAt = history.end }) => ({ from: invokedAt, to: endedAt }))
    .filter((wait) => lengthInside(wait, [afterFault]) > MEMBER_STEP_MS)
  const otherMembers = multiLocks.flatMap(({ members = [] }) => members.filter(({ name }) => name !== lock))
  const heldSpans = otherMembers.flatMap(({ name }) =>
    history.holdsOf(name).map((hold) => intersection(believedSpan(hold), afterFault)),
  )
  return heldSpans.filter((span) => !directWaits.some((wait) => intersects(wait, span)))
}

function measureRegrant(
  history: History,
  { holds, parts }: { readonly holds: readonly Hold[]; readonly parts: readonly Hold[] },
  { fault, lock }: { readonly fault: FaultSpan; readonly lock: string },
): Regrant {
  const at = holds.find(({ grantedAt }) => grantedAt >= fault.to)?.grantedAt
  const untilRegrant = { from: fault.to, to: at ?? history.end }
  const heldSpans = [...holds, ...parts]
    .filter(({ grantedAt }) => grantedAt < untilRegrant.to)
    .map(believedSpan)
    .filter(({ to }) => to > untilRegrant.from)
  const idleMs = lengthOutside(untilRegrant, heldSpans)
  const excusedSpans = [
    ...history.faults,
    ...history.stalls('world'),
    ...blockedByRestoredEntries(history, lock),
    ...spansBlockedByOtherMembers(history, lock, untilRegrant),
  ].filter((span) => intersects(span, untilRegrant))
  const unexplainedMs = lengthOutside(untilRegrant, [...heldSpans, ...excusedSpans])
  return { fault, lock, at, idleMs, unexplainedMs }
}

export function checkRegrant(history: History): Finding[] {
  const limitMs = history.config.longestTtlMs + REGRANT_SLACK_MS
  return measureRegrants(history)
    .filter(({ unexplainedMs }) => unexplainedMs > limitMs)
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
 * Checks that every call settles: by its timeout even under faults, or within a fault-free limit if it has no
 * timeout.
 */
export function checkWaiting(history: History): Finding[] {
  return [...history.attempts.values()].flatMap((attempt) => {
    const exit = history.exits.get(attempt.process)
    const unanswered = attempt.endedAt === undefined
    if (unanswered && exit?.killed === true) return []
    const span = { from: attempt.invokedAt, to: attempt.endedAt ?? exit?.at ?? history.end }
    const limitMs = waitLimitMs(history, attempt)
    const neverAnswered = unanswered && exit !== undefined
    // Most calls settle in time, so skip computing the excluded spans for them.
    if (span.to - span.from <= limitMs && !neverAnswered) return []
    const waitedMs = runningTime(history, attempt, span)
    if (waitedMs <= limitMs && !neverAnswered) return []
    const message = unanswered
      ? `call ${attempt.call} has not settled after ${waitedMs.toFixed(0)} ms`
      : `call ${attempt.call} settled after ${waitedMs.toFixed(0)} ms; the limit is ${limitMs.toFixed(0)} ms`
    return [{ check: 'waiting', lock: attempt.lock, at: span.to, message, calls: [attempt.call] }]
  })
}

function waitLimitMs(history: History, { waitMs, lock }: Attempt): number {
  if (waitMs !== Infinity) return Math.max(waitMs, history.config.commandTimeoutMs) + SETTLE_SLACK_MS
  return mayBeOvertaken(history, lock) ? READ_WRITE_WAIT_BOUND_MS : UNLIMITED_WAIT_BOUND_MS
}

function runningTime(history: History, { process, waitMs, lock }: Attempt, span: Span): number {
  const stalls = history.stalls(process)
  const faults = waitMs === Infinity ? history.faultsOn(process) : []
  const heldSpans =
    waitMs === Infinity && mayBeOvertaken(history, lock) ? history.holdsOf(lock).map(believedSpan) : []
  return span.to - span.from - lengthInside(span, [...stalls, ...faults, ...heldSpans])
}

function mayBeOvertaken(history: History, lock: string): boolean {
  return history.spec(lock)?.kind === 'read-write'
}

export function checkFinalRound(history: History): Finding[] {
  const { drain, attempts, config } = history
  if (drain === undefined) return []
  const final = [...attempts.values()].filter((attempt) => attempt.final)
  const attemptedLocks = new Set(final.map(({ process, lock }) => `${process} ${lock}`))
  const refusedAttempts = final.filter(({ hold }) => hold === undefined)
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
