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
/** A multi-lock may keep a member for so long while it waits for the next, so a shorter wait for it proves nothing. */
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

export function regrants(history: History): Regrant[] {
  const healed = history.faults.filter((fault) => fault.healed)
  return history.config.locks.flatMap(({ name: lock, members = [] }) => {
    const holds = history.holdsOf(lock)
    const parts = members.flatMap(({ name }) => history.holdsOf(name))
    return healed.map((fault) => regrant(history, { holds, parts }, { fault, lock }))
  })
}

/**
 * Returns the spans in which a multi-lock member may be idle, because another member was held and no caller
 * waited for this one alone.
 */
function waitedElsewhere(history: History, lock: string, since: Span): Span[] {
  const wholes = history.config.locks.filter(({ members = [] }) => members.some(({ name }) => name === lock))
  if (wholes.length === 0) return []
  const asked = [...history.attempts.values()]
    .filter((attempt) => attempt.lock === lock && attempt.whole === undefined)
    .map(({ invokedAt, endedAt = history.end }) => ({ from: invokedAt, to: endedAt }))
    .filter((own) => lengthInside(own, [since]) > MEMBER_STEP_MS)
  const others = wholes.flatMap(({ members = [] }) => members.filter(({ name }) => name !== lock))
  const held = others.flatMap(({ name }) =>
    history.holdsOf(name).map((hold) => intersection(believedSpan(hold), since)),
  )
  return held.filter((span) => !asked.some((own) => intersects(own, span)))
}

function regrant(
  history: History,
  { holds, parts }: { readonly holds: readonly Hold[]; readonly parts: readonly Hold[] },
  { fault, lock }: { readonly fault: FaultSpan; readonly lock: string },
): Regrant {
  const at = holds.find(({ grantedAt }) => grantedAt >= fault.to)?.grantedAt
  const since = { from: fault.to, to: at ?? history.end }
  const held = [...holds, ...parts]
    .filter(({ grantedAt }) => grantedAt < since.to)
    .map(believedSpan)
    .filter(({ to }) => to > since.from)
  const idleMs = lengthOutside(since, held)
  const others = [
    ...history.faults,
    ...history.stalls('world'),
    ...blockedByRestoredEntries(history, lock),
    ...waitedElsewhere(history, lock, since),
  ].filter((span) => intersects(span, since))
  const unexplainedMs = lengthOutside(since, [...held, ...others])
  return { fault, lock, at, idleMs, unexplainedMs }
}

export function checkRegrant(history: History): Finding[] {
  const bound = history.config.longestTtlMs + REGRANT_SLACK_MS
  return regrants(history)
    .filter(({ unexplainedMs }) => unexplainedMs > bound)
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
    const bound = boundOf(history, attempt)
    const neverAnswered = unanswered && exit !== undefined
    // Most calls are in time, which avoids computing the excluded spans.
    if (span.to - span.from <= bound && !neverAnswered) return []
    const waited = runningTime(history, attempt, span)
    if (waited <= bound && !neverAnswered) return []
    const message = unanswered
      ? `call ${attempt.call} has not settled after ${waited.toFixed(0)} ms`
      : `call ${attempt.call} settled after ${waited.toFixed(0)} ms; the limit is ${bound.toFixed(0)} ms`
    return [{ check: 'waiting', lock: attempt.lock, at: span.to, message, calls: [attempt.call] }]
  })
}

function boundOf(history: History, { waitMs, lock }: Attempt): number {
  if (waitMs !== Infinity) return Math.max(waitMs, history.config.commandTimeoutMs) + SETTLE_SLACK_MS
  return mayBeOvertaken(history, lock) ? READ_WRITE_WAIT_BOUND_MS : UNLIMITED_WAIT_BOUND_MS
}

function runningTime(history: History, { process, waitMs, lock }: Attempt, span: Span): number {
  const stalls = history.stalls(process)
  const others = waitMs === Infinity ? history.faultsOn(process) : []
  const held =
    waitMs === Infinity && mayBeOvertaken(history, lock) ? history.holdsOf(lock).map(believedSpan) : []
  return span.to - span.from - lengthInside(span, [...stalls, ...others, ...held])
}

function mayBeOvertaken(history: History, lock: string): boolean {
  return history.spec(lock)?.kind === 'read-write'
}

export function checkFinalRound(history: History): Finding[] {
  const { drain, attempts, config } = history
  if (drain === undefined) return []
  const final = [...attempts.values()].filter((attempt) => attempt.final)
  const got = new Set(final.map(({ process, lock }) => `${process} ${lock}`))
  const refused = final.filter(({ hold }) => hold === undefined)
  const missed = drain.who.flatMap((process) =>
    config.locks
      .filter(({ name }) => !got.has(`${process} ${name}`))
      .map(({ name: lock }) => ({ process, lock, call: undefined })),
  )
  return [...refused, ...missed].map(({ process, lock, call }) => ({
    check: 'final',
    lock,
    at: history.end,
    calls: call === undefined ? [] : [call],
    message: `worker ${process} did not acquire the lock in the final round`,
  }))
}
