/**
 * Checks what critical sections did to the protected resource. Each section sets and removes a canary, and
 * reads a value that it writes back after a pause.
 *
 * No lock can stop a holder that is paused between its last lease check and its write from writing late. Such
 * writes are counted but are not findings; rejecting them is the job of fencing tokens.
 */
import { isExcused } from './excuses.js'
import type { Finding } from './findings.js'
import { believedSpan, type Hold, type History } from '../history/history.js'

/** Reports holders that found another active holder's canary on entry, or whose own canary was gone on exit. */
export function checkCanary(history: History): Finding[] {
  return history.holds.flatMap((hold) => [...checkEntry(history, hold), ...checkExit(history, hold)])
}

function checkEntry(history: History, hold: Hold): Finding[] {
  const { entered } = hold
  if (entered?.found == null || entered.found === hold.call) return []
  // A holder that was paused between its grant and its entry enters late, which is treated like a late write.
  if (believedSpan(hold).to <= entered.to || isExcused(history, hold, entered)) return []
  const canaryOwner = history.holdsOf(hold.lock).find((candidate) => {
    const { from, to } = believedSpan(candidate)
    return candidate.call === entered.found && from < entered.from && to > entered.to
  })
  // The canary of a holder that was killed or lost its lease may still be set.
  if (canaryOwner === undefined || isExcused(history, canaryOwner, entered)) return []
  const message = `call ${hold.call} entered the critical section while ${canaryOwner.call} was inside and held the lock`
  return [
    { check: 'canary', lock: hold.lock, at: entered.from, message, calls: [hold.call, canaryOwner.call] },
  ]
}

function checkExit(history: History, hold: Hold): Finding[] {
  const { left } = hold
  if (left === undefined || left.intact || believedSpan(hold).to <= left.to) return []
  if (isExcused(history, hold, { from: hold.grantedAt, to: left.to })) return []
  if (history.holdsOf(hold.lock).some((other) => other !== hold && isLateIntruder(history, other, hold)))
    return []
  const message = `call ${hold.call} held the lock throughout, but its canary was gone`
  return [{ check: 'canary', lock: hold.lock, at: left.from, message, calls: [hold.call] }]
}

/**
 * Whether `other` entered the critical section while the holder was inside, and after the lease of `other`
 * had ended or a fault had removed it.
 */
function isLateIntruder(history: History, other: Hold, { entered: since, left: until }: Hold): boolean {
  const { entered } = other
  if (entered === undefined || since === undefined || until === undefined) return false
  if (entered.from >= until.to || entered.to <= since.from) return false
  return believedSpan(other).to <= entered.to || isExcused(history, other, entered)
}

/** Counts of writes to the protected resource, by outcome. */
export interface WriteCounts {
  /** Writes acknowledged while the writer believed that it held the lock. */
  readonly inTime: number
  /** Writes sent after `assertHeld` passed, but acknowledged after the lease ended or never. */
  readonly late: number
  /** Updates overwritten by a write that had not read them. */
  readonly overwritten: number
  /** Writes rejected by a fence. */
  readonly refused: number
}

export function countWrites(history: History, holds: readonly Hold[]): WriteCounts {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  const lateCount = writers.filter((hold) => !isInTime(history, hold)).length
  return {
    inTime: writers.length - lateCount,
    late: lateCount,
    overwritten: lostUpdates(holds).length,
    refused: holds.filter(({ stale }) => stale).length,
  }
}

/** Returns the holds whose update was lost, because a later write was based on the same read value. */
export function lostUpdates(holds: readonly Hold[]): readonly Hold[] {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  return groupByReadValue(writers).flatMap((group) =>
    [...group].sort((a, b) => (a.writeAt ?? 0) - (b.writeAt ?? 0)).slice(0, -1),
  )
}

/** Reports lost updates: two timely writes that were based on the same read value. */
export function checkUpdates(history: History): Finding[] {
  return history.simpleLockNames.flatMap((lock) => {
    const timelyWriters = history
      .holdsOf(lock)
      .filter((hold) => hold.writeAt !== undefined && isInTime(history, hold))
    return groupByReadValue(timelyWriters)
      .filter((group) => group.length > 1)
      .map((group) => ({
        check: 'update',
        lock,
        calls: group.map(({ call }) => call),
        at: Math.max(...group.map(({ writeAt = 0 }) => writeAt)),
        message: `lost update: calls ${group.map(({ call }) => call).join(' and ')} both wrote after reading the same value`,
      }))
  })
}

function isInTime(history: History, hold: Hold): boolean {
  const { grantedAt: from, wroteAt: to } = hold
  return to !== undefined && to <= believedSpan(hold).to && !isExcused(history, hold, { from, to })
}

/** Groups writers by the lock and the value that they read before writing. */
export function groupByReadValue(writers: readonly Hold[]): readonly (readonly Hold[])[] {
  const groups = new Map<string, Hold[]>()
  for (const hold of writers) {
    const groupKey = `${hold.lock} ${hold.saw ?? ''}`
    groups.set(groupKey, [...(groups.get(groupKey) ?? []), hold])
  }
  return [...groups.values()]
}
