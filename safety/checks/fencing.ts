/** Checks the tokens of fenced locks, and the guarded resource that rejects stale tokens. */
import { groupByReadValue } from './canary.js'
import { excusesOf, tokenLostAt } from './excuses.js'
import type { Finding } from './findings.js'
import type { Hold, History } from '../history/history.js'

/**
 * Checks that each fencing token is higher than the tokens of all earlier grants. The same owner may get the
 * same token again. Grants that a failover lost are exempt. A forced release or a lost renewal is no
 * exception, because neither changes the token counter.
 */
export function checkTokens(history: History): Finding[] {
  return fencedLockNames(history).flatMap((lock) => {
    const holds = history.holdsOf(lock)
    let highestTokenHold: Hold | undefined
    return holds.flatMap((hold) => {
      const previousHighestHold = highestTokenHold
      if (tokenOf(hold) > tokenOf(highestTokenHold)) highestTokenHold = hold
      if (previousHighestHold === undefined || areTokensOrdered(previousHighestHold, hold)) return []
      const conflict = findConflictingHold(history, hold, holds)
      return conflict === undefined ? [] : [createTokenFinding(conflict, hold)]
    })
  })
}

/**
 * Returns an earlier hold whose token is out of order with this hold's token. If a fault removed this hold,
 * its grant may have been recorded after the next holder's grant. In that case this hold's token only has to
 * be unique, and higher than all tokens from before the removal.
 */
function findConflictingHold(history: History, hold: Hold, holds: readonly Hold[]): Hold | undefined {
  const isTokenKept = (candidate: Hold): boolean =>
    tokenLostAt(history, candidate, candidate.grantedAt) > hold.grantedAt
  if (!isTokenKept(hold)) return undefined
  const orderedUntil = Math.min(hold.grantedAt, ...excusesOf(history, hold).map(({ from }) => from))
  return holds
    .slice(0, holds.indexOf(hold))
    .find(
      (earlierHold) =>
        !areTokensOrdered(earlierHold, hold) &&
        (earlierHold.grantedAt <= orderedUntil || earlierHold.token === hold.token) &&
        isTokenKept(earlierHold),
    )
}

function areTokensOrdered(earlierHold: Hold, laterHold: Hold): boolean {
  return earlierHold.owner === laterHold.owner
    ? tokenOf(laterHold) >= tokenOf(earlierHold)
    : tokenOf(laterHold) > tokenOf(earlierHold)
}

function tokenOf(hold: Hold | undefined): number {
  return hold?.token ?? 0
}

function createTokenFinding(earlierHold: Hold, laterHold: Hold): Finding {
  return {
    check: 'token',
    lock: laterHold.lock,
    at: laterHold.grantedAt,
    calls: [earlierHold.call, laterHold.call],
    message: `call ${laterHold.call} got token ${String(tokenOf(laterHold))} after call ${earlierHold.call} got token ${String(tokenOf(earlierHold))}`,
  }
}

/**
 * Checks that fencing prevents lost updates: the resource must not accept two writes that were based on the
 * same read value. Holders that got the same token after data loss are exempt, because the resource cannot
 * distinguish them.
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
