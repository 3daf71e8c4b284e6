/** Checks the tokens of fenced locks, and the guarded resource that rejects stale tokens. */
import { groupByReadValue } from './canary.js'
import { excusesOf, tokenLostAt } from './excuses.js'
import type { Finding } from './findings.js'
import type { Hold, History } from '../history/history.js'

/**
 * Checks that each token is higher than those of all earlier grants; the same owner may get its token again.
 * The only exception is a grant that a failover lost. A forced release or a lost renewal does not change the
 * token counter.
 */
export function checkTokens(history: History): Finding[] {
  return fencedLockNames(history).flatMap((lock) => {
    const holds = history.holdsOf(lock)
    let highest: Hold | undefined
    return holds.flatMap((hold) => {
      const previousHighest = highest
      if (tokenOf(hold) > tokenOf(highest)) highest = hold
      if (previousHighest === undefined || areTokensOrdered(previousHighest, hold)) return []
      const conflict = conflictingHold(history, hold, holds)
      return conflict === undefined ? [] : [tokenFinding(conflict, hold)]
    })
  })
}

/**
 * Returns an earlier hold whose token conflicts with this hold's token. If a fault removed this hold, its
 * grant may be recorded after the next holder's. Its token then only has to be unique, and higher than all
 * tokens from before the removal.
 */
function conflictingHold(history: History, hold: Hold, holds: readonly Hold[]): Hold | undefined {
  const isTokenKept = (candidate: Hold): boolean =>
    tokenLostAt(history, candidate, candidate.grantedAt) > hold.grantedAt
  if (!isTokenKept(hold)) return undefined
  const orderedUntil = Math.min(hold.grantedAt, ...excusesOf(history, hold).map(({ from }) => from))
  return holds
    .slice(0, holds.indexOf(hold))
    .find(
      (other) =>
        !areTokensOrdered(other, hold) &&
        (other.grantedAt <= orderedUntil || other.token === hold.token) &&
        isTokenKept(other),
    )
}

function areTokensOrdered(before: Hold, after: Hold): boolean {
  return before.owner === after.owner ? tokenOf(after) >= tokenOf(before) : tokenOf(after) > tokenOf(before)
}

function tokenOf(hold: Hold | undefined): number {
  return hold?.token ?? 0
}

function tokenFinding(before: Hold, after: Hold): Finding {
  return {
    check: 'token',
    lock: after.lock,
    at: after.grantedAt,
    calls: [before.call, after.call],
    message: `call ${after.call} got token ${String(tokenOf(after))} after call ${before.call} got token ${String(tokenOf(before))}`,
  }
}

/**
 * Checks that no two writes accepted by the fence were based on the same read value, even by stale holders.
 * Holders that got the same token because of data loss are exempt, since a fence cannot distinguish them.
 */
export function checkFence(history: History): Finding[] {
  return fencedLockNames(history).flatMap((lock) => {
    const fencedWriters = history
      .holdsOf(lock)
      .filter(({ fenced, wroteAt }) => fenced && wroteAt !== undefined)
    return groupByReadValue(fencedWriters)
      .map((group) => {
        const lastWriteAt = Math.max(...group.map(({ wroteAt = 0 }) => wroteAt))
        return group.filter((hold) => tokenLostAt(history, hold) > lastWriteAt)
      })
      .filter((group) => group.length > 1)
      .map((group) => ({
        check: 'fence',
        lock,
        at: Math.max(...group.map(({ wroteAt = 0 }) => wroteAt)),
        calls: group.map(({ call }) => call),
        message: `the fence accepted writes from calls ${group.map(({ call }) => call).join(' and ')}, which had read the same value`,
      }))
  })
}

function fencedLockNames({ config }: History): string[] {
  return config.locks.filter(({ kind }) => kind === 'fenced').map(({ name }) => name)
}
