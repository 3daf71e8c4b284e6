/** Checks for leftovers: owners without a lease, excess hold counts, unclean worker exits and remaining keys. */
import type { Finding } from './findings.js'
import type { RemainingKey } from './history.js'
import { BARE } from './bare-permits.js'
import { HANDED } from './hand-overs.js'
import { LATCH } from './latches.js'
import { Calendar, isLong, meets, type Span } from './intervals.js'
import { cameBack } from './places.js'
import { GLIDE_TIMEOUT_MS } from './messages.js'
import { LAG_MS } from './reasons.js'
import type { Attempt, Hold, Look, Story } from './story.js'
import type { Thing } from './things.js'

/** An owner must be gone from the server this long after its call gave up and the last fault ended. */
const GIVE_BACK_MS = 2_500
/** Commands may fail for this long after a fault, until the client has reconnected. */
const AFTERMATH_MS = 1_000
/** A timer may fire this much early. */
const EARLY_MS = 1
/** An orphaned permit is attributed to the calls that were running at most this long before it was first seen. */
const LATE_MS = 6_000

/** The span in which snapshots showed an owner or permit in a lock or its queue. */
interface Sighting extends Span {
  readonly field: string
  readonly lock: string
  readonly queued: boolean
}

function placeOf({ lock, field: owner }: Sighting, { from, to }: Span) {
  return { lock, owner, from, to }
}

/** The process and calls that a sighting is attributed to. */
interface Suspect {
  readonly process: string
  /** The latest time at which the server may still show the owner. */
  readonly limit: number
  readonly state: string
  readonly calls: readonly Attempt[]
}

/** Reports owners that stayed on the server too long although none of their calls held a lease. */
export function checkGhosts(story: Story): Finding[] {
  const suspectOf = suspects(story)
  return sightings(story.looks).flatMap((sighting) => {
    const suspect = suspectOf(sighting)
    if (suspect === undefined) return []
    const { process, limit, state, calls } = suspect
    const overMs = sighting.to - limit
    if (overMs <= 0) return []
    const where = sighting.queued ? 'in the queue ' : ''
    const what = `${sighting.field} of worker ${process} ${state}, but the server showed it ${where}${overMs.toFixed(0)} ms too long`
    const lock = sighting.lock
    return [
      {
        check: 'ghost' as const,
        lock,
        at: sighting.to,
        what,
        ms: overMs,
        calls: calls.map(({ call }) => call),
      },
    ]
  })
}

/**
 * Returns the span from the first to the last snapshot that showed each owner. It ignores the placeholder of a
 * minimum hold, and expired readers, whose field has the count 0 and is removed with the last reader.
 */
function sightings(looks: readonly Look[]): Sighting[] {
  const found = new Map<string, Sighting>()
  for (const { holders, queue, lock, from, to } of looks) {
    const shown = [
      ...holders.filter(({ count }) => count > 0).map(({ field }) => ({ field, queued: false })),
      ...queue.map((field) => ({ field, queued: true })),
    ]
    for (const { field, queued } of shown) {
      if (/:00?$/.test(field)) continue
      const key = `${lock} ${field} ${String(queued)}`
      found.set(key, { field, queued, lock, from: found.get(key)?.from ?? to, to: from })
    }
  }
  return [...found.values()]
}

function suspects(story: Story): (sighting: Sighting) => Suspect | undefined {
  const processes = new Map(story.holds.map(({ owner, process }) => [clientOf(owner), process]))
  const tenures = tenuresOf(story)
  const attempts = attemptsOf(story)
  return (sighting) => {
    const own = attempts.get(sighting.lock) ?? new Calendar<Attempt>([], spanOf, 0)
    const tenure = tenures.get(`${sighting.lock} ${sighting.field}`)
    if (tenure !== undefined) {
      const { process, calls } = tenure
      const granted = Math.max(...calls.map(({ hold }) => hold?.grantedAt ?? 0))
      // The first grant took the owner out of the queue. Nested calls and local hand-overs do not touch the queue.
      const dequeued = calls[0]?.hold?.tenure.grants[0] ?? { from: granted, to: granted }
      if (sighting.queued && cameBack(story, placeOf(sighting, dequeued))) return undefined
      return sighting.queued
        ? {
            process,
            calls,
            state: 'was granted',
            limit: givenBack(story, sighting, { process, endedAt: granted }),
          }
        : {
            process,
            calls,
            state: 'had released the lock',
            limit: afterRelease(story, own, { sighting, tenure }),
          }
    }
    // A permit ID does not identify its owner.
    const isPermit = !sighting.field.includes(':')
    const process = isPermit ? undefined : processes.get(clientOf(sighting.field))
    const state = 'never had a lease'
    if (sighting.queued && cameBack(story, placeOf(sighting, sighting))) return undefined
    if (process !== undefined)
      return { process, calls: [], state, limit: afterCall(story, own, { sighting, process }) }
    return isPermit ? ofAnybody(story, own, sighting) : undefined
  }
}

function ofAnybody(story: Story, attempts: Calendar<Attempt>, sighting: Sighting): Suspect | undefined {
  const { from } = sighting
  const callers = attempts.during({ from: from - LATE_MS, to: from })
  const limits = [...new Set(callers.map(({ process }) => process))].map((process) =>
    afterCall(story, attempts, { sighting, process }),
  )
  if (limits.length === 0) return undefined
  return { process: 'unknown', calls: [], state: 'never had a lease', limit: Math.max(...limits) }
}

/** Indexes the calls by lock. A multi-lock's call is also listed under each member. */
function attemptsOf(story: Story): Map<string, Calendar<Attempt>> {
  const found = new Map<string, Attempt[]>()
  for (const attempt of story.attempts.values()) {
    const members = story.thing(attempt.lock)?.members ?? []
    for (const lock of [attempt.lock, ...members.map(({ name }) => name)]) {
      const others = found.get(lock)
      if (others === undefined) found.set(lock, [attempt])
      else others.push(attempt)
    }
  }
  return new Map([...found].map(([lock, list]) => [lock, new Calendar(list, spanOf, story.end)]))
}

function spanOf({ invokedAt, endedAt = Infinity }: Attempt): Span {
  return { from: invokedAt, to: endedAt }
}

/** Returns the latest time at which a call that got no lease may still have an owner on the server. */
function afterCall(
  story: Story,
  attempts: Calendar<Attempt>,
  { sighting, process }: { readonly sighting: Sighting; readonly process: string },
): number {
  const ends = attempts
    .during({ from: sighting.from, to: sighting.from })
    .filter((attempt) => attempt.process === process)
    .map(({ endedAt = Infinity }) => endedAt)
  return givenBack(story, sighting, { process, endedAt: Math.max(sighting.from, ...ends) })
}

/** Returns the latest time at which an owner may still be on the server after its last release. */
function afterRelease(
  story: Story,
  attempts: Calendar<Attempt>,
  { sighting, tenure }: { readonly sighting: Sighting; readonly tenure: Tenure },
): number {
  const { process, calls } = tenure
  const ends = calls.map((call) => lifeOf(call).to)
  const endedAt = Math.max(...ends)
  const last = calls[ends.indexOf(endedAt)]
  if (endedAt === Infinity || calls.some(({ keeps }) => keeps)) return Infinity
  const rolledBack = [...story.rollbacksOf(sighting.lock), ...story.returns].some(
    ({ from, to }) => from - LAG_MS <= endedAt && endedAt <= to + AFTERMATH_MS,
  )
  const hold = last?.hold
  if (hold?.released?.outcome === 'released' && !rolledBack && !mayBeHandedOn(attempts, hold)) return endedAt
  return givenBack(story, sighting, { process, endedAt })
}

/**
 * Whether the lock may have been handed to a local waiter that gave up at that moment, and so releases it
 * later.
 */
function mayBeHandedOn(attempts: Calendar<Attempt>, { process, lock, releaseAt, released }: Hold): boolean {
  if (releaseAt === undefined || released === undefined) return false
  return attempts
    .during({ from: releaseAt, to: released.at })
    .some((other) => other.process === process && other.lock === lock && other.hold === undefined)
}

function givenBack(
  story: Story,
  sighting: Sighting,
  { process, endedAt }: { readonly process: string; readonly endedAt: number },
): number {
  const ending = story.endings.get(process)
  // A dead process cannot release, so its owner stays until the TTL expires.
  if (ending !== undefined && ending.at <= sighting.to) return Infinity
  const troubles = story
    .troubles(process)
    .filter(({ from }) => from <= sighting.to)
    .map(({ to }) => to + AFTERMATH_MS)
  // If the release was rolled back, the owner stays until the TTL expires. The next snapshot may come long
  // after the rollback.
  const sinceMs = Math.min(sighting.from, endedAt)
  const rollbacks = [...story.rollbacksOf(sighting.lock), ...story.returns]
    .filter(({ from, to }) => from <= sighting.to && to >= sinceMs)
    .map(({ to }) => to + story.terms.longestTtlMs)
  return Math.max(Math.max(endedAt, ...troubles) + GIVE_BACK_MS, ...rollbacks)
}

/** Returns the client ID, the prefix that all owners of one process share. */
function clientOf(owner: string): string {
  return owner.slice(0, Math.max(0, owner.indexOf(':')))
}

/** Checks the server's re-entry counts against the nested calls that the worker recorded. */
export function checkCounts(story: Story): Finding[] {
  const tenures = tenuresOf(story)
  return story.looks.flatMap((look) =>
    look.holders.flatMap(({ field, count }) => {
      const tenure = count <= 1 ? undefined : tenures.get(`${look.lock} ${field}`)
      if (tenure === undefined || count <= knownHolds(story, tenure, look)) return []
      const what = `the server counts ${String(count)} holds of ${field}, more than its worker recorded`
      const calls = tenure.calls.map(({ call }) => call)
      return [{ check: 'count' as const, lock: look.lock, at: look.from, what, calls }]
    }),
  )
}

/** The calls of one owner. */
interface Tenure {
  readonly process: string
  readonly calls: readonly Attempt[]
}

function tenuresOf(story: Story): Map<string, Tenure> {
  const calls = new Map<string, Attempt[]>()
  for (const attempt of story.attempts.values()) {
    for (const field of fieldsOf(story, attempt)) {
      const key = `${attempt.lock} ${field}`
      const others = calls.get(key)
      if (others === undefined) calls.set(key, [attempt])
      else others.push(attempt)
    }
  }
  const entries = [...calls].map(([owner, list]) => [owner, { process: list[0]?.process ?? '', calls: list }])
  return new Map(entries as [string, Tenure][])
}

/**
 * Returns the holder fields that a call may have written. A failed nested call may have re-entered its parent's
 * owner.
 */
function fieldsOf(story: Story, { hold, parent, lock, side }: Attempt): readonly string[] {
  if (hold !== undefined) return hold.fields
  const around = parent === undefined ? undefined : story.attempts.get(parent)
  return around?.lock === lock && around.side === side ? (around.hold?.fields ?? []) : []
}

/**
 * Returns the highest count that the server may show. A nested command with an unknown outcome leaves the count
 * as it is until the last release, so after a fault or a timeout the limit is the deepest nesting so far.
 */
function knownHolds(story: Story, tenure: Tenure, look: Look): number {
  const { process, calls } = tenure
  const begun = Math.min(...calls.map(({ invokedAt }) => invokedAt))
  const troubles = [...story.faultsOn(process), ...story.stalls(process).filter(isLong)]
  const troubled =
    troubles.some(({ from, to }) => from <= look.to && to + AFTERMATH_MS >= begun) ||
    unanswered(story, tenure).some(({ from }) => from <= look.to)
  const at = (moment: Span): number => calls.filter((call) => meets(lifeOf(call), moment)).length
  if (!troubled) return at(look)
  return Math.max(...calls.map(({ invokedAt }) => at({ from: invokedAt, to: invokedAt })))
}

/**
 * Returns the nested commands that reached their client's timeout, which can happen on a busy machine without a
 * fault. The outermost call is excluded, since it mostly waits for other holders.
 */
function unanswered(story: Story, { process, calls }: Tenure): Span[] {
  const isGlide = story.beginnings.get(process) === 'valkey-glide'
  const patienceMs = isGlide ? GLIDE_TIMEOUT_MS : story.terms.commandTimeoutMs
  return calls
    .filter(({ parent }) => calls.some(({ call }) => call === parent))
    .flatMap(({ invokedAt, endedAt = story.end, hold }) => [
      { from: invokedAt, to: endedAt },
      { from: hold?.releaseAt ?? Infinity, to: hold?.released?.at ?? story.end },
    ])
    .filter(({ from, to }) => to - from >= patienceMs - EARLY_MS)
}

/** Returns the span from the call until it failed or its release completed. */
function lifeOf({ invokedAt, endedAt, hold }: Attempt): Span {
  return { from: invokedAt, to: (hold === undefined ? endedAt : overAt(hold)) ?? Infinity }
}

function overAt({ released }: Hold): number | undefined {
  return released?.at
}

export function checkExits(story: Story): Finding[] {
  const died = [...story.endings]
    .filter(([, { killed }]) => !killed)
    .flatMap(([process, { at, how }]) => {
      const left = story.ended.get(process)
      if (how === 'exit 0' && left === 0) return []
      const what =
        left === undefined || left === 0
          ? `worker ${process} terminated with ${how}`
          : `worker ${process} exited with ${String(left)} holds, waiters or commands pending`
      return [{ check: 'exit' as const, lock: undefined, at, what, calls: [] }]
    })
  const stayed = (story.drain?.who ?? []).filter((process) => story.endings.get(process)?.killed !== false)
  return [
    ...died,
    ...stayed.map((process) => ({
      check: 'exit' as const,
      lock: undefined,
      at: story.end,
      calls: [],
      what: `worker ${process} did not exit by itself`,
    })),
  ]
}

export function checkRemains(story: Story): Finding[] {
  const { remains, terms } = story
  if (remains === undefined) return []
  const finding = (what: string): Finding => ({
    check: 'remains',
    lock: undefined,
    at: remains.t,
    what,
    calls: [],
  })
  return [
    ...remains.keys.filter((left) => !mayRemain(terms.locks, left)).map((left) => finding(toldOf(left))),
    ...remains.channels.map((channel) => finding(`a subscription to ${channel}`)),
  ]
}

function toldOf({ key, ttlMs, value }: RemainingKey): string {
  const details = [ttlMs < 0 ? 'without a TTL' : '', value === undefined ? '' : `with the value ${value}`]
  return ['key', key, ...details.filter((detail) => detail !== '')].join(' ')
}

/**
 * Whether a key may remain after the run: an expiring tombstone, a token counter, or a semaphore with all its
 * permits.
 */
export function mayRemain(locks: readonly Thing[], { key, ttlMs, value }: RemainingKey): boolean {
  // A reservation is named like a tombstone or an idempotency record, but must expire within seconds of its
  // waiter.
  if (key.endsWith(':reservation')) return false
  // A killed worker can leave a latch behind. Idempotency records and unleased semaphores must have a TTL.
  if (key.startsWith(LATCH)) return true
  if ([LATCH, BARE].some((begin) => key.startsWith(begin) || key.includes(`{${begin}`)) && ttlMs >= 0)
    return true
  // A killed worker's presence record must have a TTL.
  if (key.startsWith('holdfast_process:')) return ttlMs >= 0
  // Hand-over locks include token and permit counters, which never expire.
  if (key.startsWith(HANDED) || key.includes(`{${HANDED}`)) return true
  return locks.some(({ name, kind, permits }) => {
    if (kind === 'permits' && key === name) return ttlMs < 0 && value === String(permits)
    if (kind === 'fenced' && key === `redisson_lock_token:{${name}}`) return ttlMs < 0
    const tombstone = kind === 'mutex' ? 'holdfast_mutex_tombstone' : 'redisson_unlock_latch'
    return key.startsWith(`${tombstone}:{${name}}:`) && ttlMs >= 0
  })
}
