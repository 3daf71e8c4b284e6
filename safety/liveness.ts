/** Whether things go on. */
import type { Finding } from './findings.js'
import { common, lengthInside, lengthOutside, meets, type Span } from './intervals.js'
import { heldUp } from './places.js'
import { belief, type Attempt, type FaultSpan, type Hold, type Story } from './story.js'

/** After a fault a lock is granted again within the longest TTL that anybody may have left behind, and so much. */
const REGRANT_SLACK_MS = 1_000
/**
 * A call may be answered so much after its own time. It is generous, to find what hangs and not what is slow: busy
 * processes, their proxies and up to seven servers share the machine.
 */
const ANSWER_SLACK_MS = 5_000
/** A wait without end must be over after so much time in which nothing was broken. */
const PATIENCE_MS = 40_000
/** The same for read/write locks, in time in which nobody held them. `starvation.ts` bounds the rest of the wait. */
const FREE_MS = 10_000
/** A multi-lock may keep a member for so long while it waits for the next, so a shorter wait for it proves nothing. */
const STEP_MS = 2_000

/** How long nobody had a lock after a fault was over. */
export interface Regrant {
  readonly fault: FaultSpan
  readonly lock: string
  /** When it was granted next; undefined: never. */
  readonly at: number | undefined
  /** Until then, without the time in which somebody believed in it, or in a part of it. */
  readonly idleMs: number
  /** The same without the time in which something else was broken, or we could not look. */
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

/** Those who want a whole multi-lock may wait for another member, and nobody waits for this one by itself meanwhile. */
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
      what: `nobody had it for ${ms.toFixed(0)} ms after '${fault.fault}' was over`,
    }))
}

/** Every call comes to an end: in its own time, however broken the link is, and one without a limit when things work. */
export function checkWaiting(story: Story): Finding[] {
  return [...story.attempts.values()].flatMap((attempt) => {
    const ending = story.endings.get(attempt.process)
    const unanswered = attempt.endedAt === undefined
    if (unanswered && ending?.killed === true) return []
    const span = { from: attempt.invokedAt, to: attempt.endedAt ?? ending?.at ?? story.end }
    const bound = boundOf(story, attempt)
    const neverAnswered = unanswered && ending !== undefined
    // Most are: what is to be taken off need not be known.
    if (span.to - span.from <= bound && !neverAnswered) return []
    const waited = runningTime(story, attempt, span)
    if (waited <= bound && !neverAnswered) return []
    const what = unanswered
      ? `call ${attempt.call} has no answer after ${waited.toFixed(0)} ms`
      : `call ${attempt.call} was answered after ${waited.toFixed(0)} ms, and ${bound.toFixed(0)} ms were allowed`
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
    what: `worker ${process} did not get it once more`,
  }))
}
