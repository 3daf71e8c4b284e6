/**
 * Checks for signs that two critical sections used the protected resource at once. Each section sets a marker
 * (the canary) on entry and removes the marker on exit. It also reads a value and later overwrites it.
 *
 * A holder that is paused between its last lease check and its write may write after its lease has ended. No
 * lock can prevent such late writes, so they are counted but not reported. Only fencing tokens can reject
 * them.
 */
import { isExcused } from './excuses.ts'
import type { Finding } from './findings.ts'
import { believedHeldSpan, type Hold, type History } from '../history/history.ts'

/**
 * Reports violations that the canary reveals. The canary is a marker that a holder sets while it is in the
 * critical section. No holder may find another active holder's canary on entry, or lose its own before exit.
 */
export function checkCanary(history: History): Finding[] {
  return history.holds.flatMap((hold) => [...checkEntry(history, hold), ...checkExit(history, hold)])
}

function checkEntry(history: History, hold: Hold): Finding[] {
  const { entered } = hold
  if (entered?.found == null || entered.found === hold.call) return []
  // A process that was paused after acquiring the lock may enter the critical section after its lease has
  // expired. No lock can prevent that, so it is not a violation.
  if (believedHeldSpan(hold).to <= entered.to || isExcused(history, hold, entered)) return []
  const canaryOwner = history.holdsOf(hold.lock).find((candidate) => {
    const { from, to } = believedHeldSpan(candidate)
    return candidate.call === entered.found && from < entered.from && to > entered.to
  })
  // A holder that was killed or lost its lease may have left its marker (the canary) behind. Finding such a
  // stale marker is not a violation.
  if (canaryOwner === undefined || isExcused(history, canaryOwner, entered)) return []
  const message = `call ${hold.call} entered the critical section while ${canaryOwner.call} was inside and held the lock`
  return [
    { check: 'canary', lock: hold.lock, at: entered.from, message, calls: [hold.call, canaryOwner.call] },
  ]
}

function checkExit(history: History, hold: Hold): Finding[] {
  const { left } = hold
  if (left === undefined || left.intact || believedHeldSpan(hold).to <= left.to) return []
  if (isExcused(history, hold, { from: hold.grantedAt, to: left.to })) return []
  if (
    history
      .holdsOf(hold.lock)
      .some((otherHold) => otherHold !== hold && isLateIntruder(history, otherHold, hold))
  )
    return []
  const message = `call ${hold.call} held the lock throughout, but its canary was gone`
  return [{ check: 'canary', lock: hold.lock, at: left.from, message, calls: [hold.call] }]
}

/**
 * Returns whether `otherHold` entered the critical section without a valid lease while the given holder was
 * inside. Such a late entry overwrites the holder's marker (the canary), but is not a bug in the lock.
 */
function isLateIntruder(
  history: History,
  otherHold: Hold,
  { entered: holderEntered, left: holderLeft }: Hold,
): boolean {
  const { entered } = otherHold
  if (entered === undefined || holderEntered === undefined || holderLeft === undefined) return false
  if (entered.from >= holderLeft.to || entered.to <= holderEntered.from) return false
  return believedHeldSpan(otherHold).to <= entered.to || isExcused(history, otherHold, entered)
}

/** Counts of writes to the protected resource, by outcome. */
export interface WriteCounts {
  /** Writes acknowledged while the writer believed that it held the lock. */
  readonly inTime: number
  /** Writes that were sent while the lease was held, but were acknowledged after it ended or not at all. */
  readonly late: number
  /** The number of lost updates: writes that another writer overwrote without having read them. */
  readonly overwritten: number
  /** Writes that the resource rejected because their fencing token was stale. */
  readonly refused: number
}

export function countWrites(history: History, holds: readonly Hold[]): WriteCounts {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  const lateCount = writers.filter((hold) => !isWriteInTime(history, hold)).length
  return {
    inTime: writers.length - lateCount,
    late: lateCount,
    overwritten: lostUpdates(holds).length,
    refused: holds.filter(({ stale }) => stale).length,
  }
}

/**
 * Returns the lock holders whose write was lost. A write is lost if another holder read the same old value
 * and wrote later.
 */
function lostUpdates(holds: readonly Hold[]): readonly Hold[] {
  const writers = holds.filter(({ writeAt, stale }) => writeAt !== undefined && !stale)
  return groupByReadValue(writers).flatMap((group) =>
    [...group].sort((a, b) => (a.writeAt ?? 0) - (b.writeAt ?? 0)).slice(0, -1),
  )
}

/** Reports lost updates: two holders read the same value, and both wrote while their leases were valid. */
export function checkUpdates(history: History): Finding[] {
  return history.simpleLockNames.flatMap((lock) => {
    const timelyWriters = history
      .holdsOf(lock)
      .filter((hold) => hold.writeAt !== undefined && isWriteInTime(history, hold))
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

function isWriteInTime(history: History, hold: Hold): boolean {
  const { grantedAt: from, wroteAt: to } = hold
  return to !== undefined && to <= believedHeldSpan(hold).to && !isExcused(history, hold, { from, to })
}

/**
 * Groups the holders that wrote to the protected resource by their lock and by the value that they had read.
 * Two writers in the same group indicate a lost update.
 */
export function groupByReadValue(writers: readonly Hold[]): readonly (readonly Hold[])[] {
  const groups = new Map<string, Hold[]>()
  for (const hold of writers) {
    const groupKey = `${hold.lock} ${hold.saw ?? ''}`
    groups.set(groupKey, [...(groups.get(groupKey) ?? []), hold])
  }
  return [...groups.values()]
}
