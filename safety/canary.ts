/**
 * What the critical sections did to a shared resource: a canary that each sets and takes out, and a value that each
 * reads and, after a pause, writes.
 *
 * Both have a limit that no lock removes: a holder that is stopped between its last look at the lease and its write
 * writes late. Such writes are counted, and are no fault of the lock as long as beliefs do not overlap; to refuse
 * them is what fencing tokens are for.
 */
import { isExcused } from './excuses.js'
import type { Finding } from './findings.js'
import { belief, type Hold, type Story } from './story.js'

/** Somebody else sat there for the whole time of a look, and believed in the lock meanwhile. */
export function checkCanary(story: Story): Finding[] {
  return story.holds.flatMap((hold) => [...intruded(story, hold), ...disturbed(story, hold)])
}

function intruded(story: Story, hold: Hold): Finding[] {
  const { entered } = hold
  if (entered?.found == null || entered.found === hold.call) return []
  // One that was stopped between its grant and its entering comes late, like a late write.
  if (belief(hold).to <= entered.to || isExcused(story, hold, entered)) return []
  const other = story.of(hold.lock).find((candidate) => {
    const { from, to } = belief(candidate)
    return candidate.call === entered.found && from < entered.from && to > entered.to
  })
  // A canary of a holder that was killed, or that lost the lease, may still sit there.
  if (other === undefined || isExcused(story, other, entered)) return []
  const what = `call ${hold.call} entered while ${other.call} was inside and believed in it`
  return [{ check: 'canary', lock: hold.lock, at: entered.from, what, calls: [hold.call, other.call] }]
}

function disturbed(story: Story, hold: Hold): Finding[] {
  const { left } = hold
  if (left === undefined || left.intact || belief(hold).to <= left.to) return []
  if (isExcused(story, hold, { from: hold.grantedAt, to: left.to })) return []
  if (story.of(hold.lock).some((other) => other !== hold && isStray(story, other, hold))) return []
  const what = `call ${hold.call} believed in it to the end, but its canary was gone`
  return [{ check: 'canary', lock: hold.lock, at: left.from, what, calls: [hold.call] }]
}

/** Came in while the holder was there, but when its own lease was over, or taken by force and not yet known to be. */
function isStray(story: Story, other: Hold, { entered: since, left: until }: Hold): boolean {
  const { entered } = other
  if (entered === undefined || since === undefined || until === undefined) return false
  if (entered.from >= until.to || entered.to <= since.from) return false
  return belief(other).to <= entered.to || isExcused(story, other, entered)
}

/** Writes, and what became of them. */
export interface Writes {
  /** Acknowledged while the writer believed in the lock. */
  readonly inTime: number
  /** Sent in time (`assertHeld` passed), but acknowledged later, or never. */
  readonly late: number
  /** Updates that a late write or its like has covered. */
  readonly coveredByLate: number
  /** By a fence. */
  readonly refused: number
}

export function writesOf(story: Story, holds: readonly Hold[]): Writes {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  const late = writers.filter((hold) => !isInTime(story, hold)).length
  return {
    inTime: writers.length - late,
    late,
    coveredByLate: lostUpdates(holds).length,
    refused: holds.filter(({ stale }) => stale).length,
  }
}

/** Those whose updates are lost: the next write was made on top of the same one as theirs. */
export function lostUpdates(holds: readonly Hold[]): readonly Hold[] {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  return byBase(writers).flatMap((group) =>
    [...group].sort((one, other) => (one.writeAt ?? 0) - (other.writeAt ?? 0)).slice(0, -1),
  )
}

/** Two writes on top of the same one: one of the two updates is lost. */
export function checkUpdates(story: Story): Finding[] {
  return story.singles.flatMap((lock) => {
    const inTime = story.of(lock).filter((hold) => hold.writeAt !== undefined && isInTime(story, hold))
    return byBase(inTime)
      .filter((group) => group.length > 1)
      .map((group) => ({
        check: 'update',
        lock,
        calls: group.map(({ call }) => call),
        at: Math.max(...group.map(({ writeAt = 0 }) => writeAt)),
        what: `calls ${group.map(({ call }) => call).join(' and ')} wrote on top of the same update`,
      }))
  })
}

function isInTime(story: Story, hold: Hold): boolean {
  const { grantedAt: from, wroteAt: to } = hold
  return to !== undefined && to <= belief(hold).to && !isExcused(story, hold, { from, to })
}

/** By what they were written on top of. */
export function byBase(writers: readonly Hold[]): readonly (readonly Hold[])[] {
  const groups = new Map<string, Hold[]>()
  for (const hold of writers) {
    const base = `${hold.lock} ${hold.saw ?? ''}`
    groups.set(base, [...(groups.get(base) ?? []), hold])
  }
  return [...groups.values()]
}
