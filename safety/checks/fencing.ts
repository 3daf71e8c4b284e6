/** Checks the tokens of fenced locks, and the guarded resource that rejects stale tokens. */
import { groupByReadValue } from './canary.ts'
import { excusesOf, tokenLostAt } from './excuses.ts'
import type { Finding } from './findings.ts'
import type { Hold, History } from '../history/history.ts'

/**
 * Checks that each fencing token is higher than the tokens of all earlier acquisitions. There are two
 * exceptions: the same owner may get the same token again, and tokens that a failover lost are ignored.
 * The rule still applies after a forced release or a lost renewal, because neither changes the token counter.
 */
export function checkTokens(history: History): Finding[] {
  return fencedLockNames(history).flatMap((lock) => {
    const holds = history.holdsOf(lock)
    let highestTokenHold: Hold | undefined
    return holds.flatMap((hold) => {
      const previousHighestHold = highestTokenHold
      if (tokenOf(hold) > tokenOf(highestTokenHold)) highestTokenHold = hold
      if (previousHighestHold === undefined || areTokensOrdered(previousHighestHold, hold)) return []
      const conflictingHold = findConflictingHold(history, hold, holds)
      return conflictingHold === undefined ? [] : [createTokenFinding(conflictingHold, hold)]
    })
  })
}

/**
 * Returns an earlier acquisition whose fencing token should be lower than the token of `hold`, but is not.
 *
 * If a fault deleted the lock of `hold`, the next holder may have recorded its acquisition first. The token
 * of `hold` then only has to be unique, and higher than all tokens issued before the deletion.
 */
function findConflictingHold(history: History, hold: Hold, holds: readonly Hold[]): Hold | undefined {
  const tokenSurvivedFailovers = (candidate: Hold): boolean =>
    tokenLostAt(history, candidate, candidate.grantedAt) > hold.grantedAt
  if (!tokenSurvivedFailovers(hold)) return undefined
  const orderRequiredUntil = Math.min(hold.grantedAt, ...excusesOf(history, hold).map(({ from }) => from))
  return holds
    .slice(0, holds.indexOf(hold))
    .find(
      (earlierHold) =>
        !areTokensOrdered(earlierHold, hold) &&
        (earlierHold.grantedAt <= orderRequiredUntil || earlierHold.token === hold.token) &&
        tokenSurvivedFailovers(earlierHold),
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
