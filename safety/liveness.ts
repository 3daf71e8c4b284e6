/** Liveness checks: locks are granted again after faults, and calls settle in time. */
import type { Finding } from './findings.js'
import { common, lengthInside, lengthOutside, meets, type Span } from './intervals.js'
import { heldUp } from './places.js'
import { belief, type Attempt, type FaultSpan, type Hold, type Story } from './story.js'

/** After a fault, a lock must be granted again within the longest TTL plus this slack. */
const REGRANT_SLACK_MS = 1_000
/**
 * How long after its own timeout a call may settle. The slack is generous because the check looks for hangs,
 * not slowness: the workers, their proxies and up to seven servers share one machine.
 */
const ANSWER_SLACK_MS = 5_000
/** An unlimited wait must end within this much fault-free time. */
const PATIENCE_MS = 40_000
/**
 * The limit for an unlimited wait on a read/write lock, counting only time in which the lock was free.
 * `starvation.ts` bounds the rest.
 */
const FREE_MS = 10_000
/** A multi-lock may keep a member for so long while it waits for the next, so a shorter wait for it proves nothing. */
const STEP_MS = 2_000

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

export function regrants(story: Story): Regrant[] {
  const healed = story.faults.filter((fault) => fault.healed)
  return story.terms.locks.flatMap(({ name: lock, members = [] }) => {
    const holds = story.of(lock)
    const parts = members.flatMap(({ name }) => story.of(name))
    return healed.map((fault) => regrant(story, { holds, parts }, { fault, lock }))
  })
}

/**
 * Returns the spans in which a multi-lock member may be idle, because another member was held and no caller
 * waited for this one alone.
 */
function waitedElsewhere(story: Story, lock: string, since: Span): Span[] {
  const wholes = story.terms.locks.filter(({ members = [] }) => members.some(({ name }) => name === lock))
  if (wholes.length === 0) return []
  const asked = [...story.attempts.values()]
    .filter((attempt) => attempt.lock === lock && attempt.whole === undefined)
    .map(({ invokedAt, endedAt = story.end }) => ({ from: invokedAt, to: endedAt }))
    .filter((own) => lengthInside(own, [since]) > STEP_MS)
  const others = wholes.flatMap(({ members = [] }) => members.filter(({ name }) => name !== lock))
  const held = others.flatMap(({ name }) => story.of(name).map((hold) => common(belief(hold), since)))
  return held.filter((span) => !asked.some((own) => meets(own, span)))
}

function regrant(
  story: Story,
  { holds, parts }: { readonly holds: readonly Hold[]; readonly parts: readonly Hold[] },
  { fault, lock }: { readonly fault: FaultSpan; readonly lock: string },
): Regrant {
  const at = holds.find(({ grantedAt }) => grantedAt >= fault.to)?.grantedAt
  const since = { from: fault.to, to: at ?? story.end }
  const held = [...holds, ...parts]
    .filter(({ grantedAt }) => grantedAt < since.to)
    .map(belief)
    .filter(({ to }) => to > since.from)
  const idleMs = lengthOutside(since, held)
  const others = [
    ...story.faults,
    ...story.stalls('world'),
    ...heldUp(story, lock),
    ...waitedElsewhere(story, lock, since),
  ].filter((span) => meets(span, since))
  const unexplainedMs = lengthOutside(since, [...held, ...others])
  return { fault, lock, at, idleMs, unexplainedMs }
}

export function checkRegrant(story: Story): Finding[] {
  const bound = story.terms.longestTtlMs + REGRANT_SLACK_MS
  return regrants(story)
    .filter(({ unexplainedMs }) => unexplainedMs > bound)
    .map(({ fault, lock, at = story.end, unexplainedMs: ms }) => ({
      check: 'regrant',
      lock,
      at,
      ms,
      calls: [],
      what: `the lock stayed unheld for ${ms.toFixed(0)} ms after the fault '${fault.fault}' ended`,
    }))
}

/**
 * Checks that every call settles: by its timeout even under faults, or within a fault-free limit if it has no
 * timeout.
 */
export function checkWaiting(story: Story): Finding[] {
  return [...story.attempts.values()].flatMap((attempt) => {
    const ending = story.endings.get(attempt.process)
    const unanswered = attempt.endedAt === undefined
    if (unanswered && ending?.killed === true) return []
    const span = { from: attempt.invokedAt, to: attempt.endedAt ?? ending?.at ?? story.end }
    const bound = boundOf(story, attempt)
    const neverAnswered = unanswered && ending !== undefined
    // Most calls are in time, which avoids computing the excluded spans.
    if (span.to - span.from <= bound && !neverAnswered) return []
    const waited = runningTime(story, attempt, span)
    if (waited <= bound && !neverAnswered) return []
    const what = unanswered
      ? `call ${attempt.call} has not settled after ${waited.toFixed(0)} ms`
      : `call ${attempt.call} settled after ${waited.toFixed(0)} ms; the limit is ${bound.toFixed(0)} ms`
    return [{ check: 'waiting', lock: attempt.lock, at: span.to, what, calls: [attempt.call] }]
  })
}

function boundOf(story: Story, { waitMs, lock }: Attempt): number {
  if (waitMs !== Infinity) return Math.max(waitMs, story.terms.commandTimeoutMs) + ANSWER_SLACK_MS
  return mayBeOvertaken(story, lock) ? FREE_MS : PATIENCE_MS
}

function runningTime(story: Story, { process, waitMs, lock }: Attempt, span: Span): number {
  const stalls = story.stalls(process)
  const others = waitMs === Infinity ? story.faultsOn(process) : []
  const held = waitMs === Infinity && mayBeOvertaken(story, lock) ? story.of(lock).map(belief) : []
  return span.to - span.from - lengthInside(span, [...stalls, ...others, ...held])
}

function mayBeOvertaken(story: Story, lock: string): boolean {
  return story.thing(lock)?.kind === 'read-write'
}

export function checkFinal(story: Story): Finding[] {
  const { drain, attempts, terms } = story
  if (drain === undefined) return []
  const final = [...attempts.values()].filter((attempt) => attempt.final)
  const got = new Set(final.map(({ process, lock }) => `${process} ${lock}`))
  const refused = final.filter(({ hold }) => hold === undefined)
  const missed = drain.who.flatMap((process) =>
    terms.locks
      .filter(({ name }) => !got.has(`${process} ${name}`))
      .map(({ name: lock }) => ({ process, lock, call: undefined })),
  )
  return [...refused, ...missed].map(({ process, lock, call }) => ({
    check: 'final',
    lock,
    at: story.end,
    calls: call === undefined ? [] : [call],
    what: `worker ${process} did not acquire the lock in the final round`,
  }))
}
