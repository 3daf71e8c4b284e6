/**
 * Mutual exclusion checks: compares the spans in which workers believed that they held a lock with each other
 * and with the server.
 */
import { excusesOf, isExcused, theftsOf, type Excuse } from './excuses.js'
import type { Finding } from './findings.js'
import { common, type Span } from './intervals.js'
import type { Overlap } from './overlaps.js'
import { belief, type Attempt, type Hold, type Look, type Story } from './story.js'
import { isShared } from './things.js'

/** Returns the spans in which two callers held one lock, or more permits were held than exist. */
export function leaseOverlaps(story: Story): Overlap[] {
  return story.singles.flatMap((lock) => {
    const permits = story.thing(lock)?.permits
    const holds = story.of(lock)
    let open: Hold[] = []
    return holds.flatMap((hold, i) => {
      open = [...open.filter((other) => belief(other).to > hold.grantedAt), hold]
      const untilNext = { from: hold.grantedAt, to: holds[i + 1]?.grantedAt ?? Infinity }
      if (permits !== undefined) return excess(story, { holds: open, permits }, untilNext)
      return open
        .filter((other) => compete(story, other, hold))
        .flatMap((other) => excess(story, { holds: [other, hold], permits: 1 }, belief(hold)))
    })
  })
}

/**
 * Whether two holds must exclude each other. Readers and nested calls do not. Callers in a local hand-over do,
 * although they share an owner.
 */
function compete(story: Story, first: Hold, second: Hold): boolean {
  if (first.attempt.side === 'read' && second.attempt.side === 'read') return false
  return story.root(first.attempt) !== story.root(second.attempt)
}

/** Holds that have all begun, and how many permits they may have together. A lock has one. */
interface Rivals {
  readonly holds: readonly Hold[]
  readonly permits: number
}

/**
 * Returns the parts of the span in which the holds exceed the permits, split wherever a hold or an excuse
 * starts or ends.
 */
function excess(story: Story, { holds, permits }: Rivals, span: Span): Overlap[] {
  if (permitsOf(holds) <= permits) return []
  const edges = holds
    .flatMap((hold) => [belief(hold), ...excusesOf(story, hold)])
    .map((one) => common(one, span))
    .flatMap(({ from, to }) => (from < to ? [from, to] : []))
  const times = [...new Set(edges)].sort((a, b) => a - b)
  return times.flatMap((from, i) => {
    const to = times[i + 1] ?? from
    const active = holds.filter((hold) => belief(hold).to > from)
    const over = permitsOf(active) - permits
    if (to === from || over <= 0) return []
    const cause = causeOf(story, active, { at: from, over })
    return [{ key: active[0]?.lock ?? '', from, to, calls: active.map(({ call }) => call), cause }]
  })
}

function permitsOf(holds: readonly Hold[]): number {
  return holds.reduce((sum, { attempt }) => sum + attempt.permits, 0)
}

/** An excuse that applies at this time, provided that the permits which may be missing cover the whole excess. */
function causeOf(
  story: Story,
  holds: readonly Hold[],
  { at, over }: { readonly at: number; readonly over: number },
): Excuse | undefined {
  let missing = 0
  let first: Excuse | undefined
  for (const hold of holds) {
    const excuses = excusesOf(story, hold).filter(({ from, to }) => from <= at && at < to)
    const permits = excuses.reduce((sum, excuse) => sum + excuse.permits, 0)
    missing += Math.min(hold.attempt.permits, permits)
    first ??= excuses[0]
  }
  return missing >= over ? first : undefined
}

export function checkOverlap(story: Story): Finding[] {
  return leaseOverlaps(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, calls, from, to }) => ({
      check: 'overlap',
      lock: key,
      at: from,
      ms: to - from,
      calls,
      what: `calls ${calls.join(' and ')} held the lock together for ${(to - from).toFixed(3)} ms`,
    }))
}

/** Checks that every server snapshot taken entirely within a hold shows that hold's owner. */
export function checkServer(story: Story): Finding[] {
  return story.singles.flatMap((lock) => {
    const looks = story.looks.filter((look) => look.lock === lock)
    return story.of(lock).flatMap((hold) => contradiction(story, hold, looks))
  })
}

function contradiction(story: Story, hold: Hold, looks: readonly Look[]): Finding[] {
  const { from, to } = belief(hold)
  for (let place = firstAfter(looks, from); place < looks.length; place++) {
    const look = looks[place]
    if (look === undefined || look.to >= to) break
    if (isShown(story, hold, look) || isExcused(story, hold, look)) continue
    const shown = look.holders.map(({ field }) => field).join(' and ')
    const what = `call ${hold.call} believes that it holds the lock, but the server shows ${shown === '' ? 'no holder' : shown}`
    return [{ check: 'server', lock: hold.lock, at: look.from, what, calls: [hold.call] }]
  }
  return []
}

function isShown(story: Story, { lock, fields }: Hold, { holders }: Look): boolean {
  const there = fields.every((field) => holders.some((holder) => holder.field === field && holder.count > 0))
  // No operation on an exclusive lock may leave a second holder on the server.
  return there && (holders.length === fields.length || isShared(story.thing(lock)))
}

/**
 * Returns the index of the first snapshot that began after `at`. Snapshots are sequential, so a binary search
 * works.
 */
function firstAfter(looks: readonly Look[], at: number): number {
  let low = 0
  let high = looks.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((looks[middle]?.from ?? Infinity) > at) high = middle
    else low = middle + 1
  }
  return low
}

/** Checks that a lease is reported as stolen only after a loss that hit it. */
export function checkTheft(story: Story): Finding[] {
  const stolen = story.holds.filter((hold) => stolenAt(hold) !== undefined)
  const explained = stolen.filter((hold) =>
    [...theftsOf(story, hold), ...excusesOf(story, hold)].some(({ from }) => from <= (stolenAt(hold) ?? 0)),
  )
  const calls = new Set(explained.map(({ attempt }) => wholeOf(attempt)))
  return stolen
    .filter(({ attempt }) => !calls.has(wholeOf(attempt)))
    .map(({ call, lock, lost, released, grantedAt }) => ({
      check: 'theft',
      lock,
      at: lost?.at ?? released?.at ?? grantedAt,
      calls: [call],
      what: `the lease of call ${call} was reported as stolen, but no fault had removed it`,
    }))
}

function stolenAt({ lost, released }: Hold): number | undefined {
  if (lost?.reason === 'stolen') return lost.at
  return released?.outcome === 'stolen' ? released.at : undefined
}

/** Returns the multi-lock's call for a member, because a multi-lock is stolen when any member is. */
function wholeOf({ whole, call }: Attempt): string {
  return whole ?? call
}

/**
 * Reports leases that were held again after their loss. Members of a lost multi-lock are exempt, since one more
 * renewal may reach them.
 */
export function checkRevival(story: Story): Finding[] {
  return story.revived
    .filter(({ hold }) => hold.attempt.whole === undefined)
    .map(({ hold, at }) => ({
      check: 'revival',
      lock: hold.lock,
      at,
      calls: [hold.call],
      what: `call ${hold.call} held its lease again after the loss was signalled`,
    }))
}
