/** Tokens of fenced locks, and the store that refuses those who come too late. */
import { byBase } from './canary.js'
import { excusesOf, tokenLostAt } from './excuses.js'
import type { Finding } from './findings.js'
import type { Hold, Story } from './story.js'

/**
 * Each token is above those of all earlier grants; one owner may keep its own. Only a lost grant is exempt, once
 * another primary exists: neither force nor a lost renewal changes the counter.
 */
export function checkTokens(story: Story): Finding[] {
  return locksOf(story).flatMap((lock) => {
    const holds = story.of(lock)
    let highest: Hold | undefined
    return holds.flatMap((hold) => {
      const before = highest
      if (tokenOf(hold) > tokenOf(highest)) highest = hold
      if (before === undefined || grows(before, hold)) return []
      const rival = rivalOf(story, hold, holds)
      return rival === undefined ? [] : [lower(rival, hold)]
    })
  })
}

/**
 * An earlier hold that this one's token contradicts. The reply to a grant that was already removed may arrive after
 * its successor's, so such a token need only be unique and above all from before the removal.
 */
function rivalOf(story: Story, hold: Hold, holds: readonly Hold[]): Hold | undefined {
  const isKept = (one: Hold): boolean => tokenLostAt(story, one, one.grantedAt) > hold.grantedAt
  if (!isKept(hold)) return undefined
  const orderedUntil = Math.min(hold.grantedAt, ...excusesOf(story, hold).map(({ from }) => from))
  return holds
    .slice(0, holds.indexOf(hold))
    .find(
      (other) =>
        !grows(other, hold) &&
        (other.grantedAt <= orderedUntil || other.token === hold.token) &&
        isKept(other),
    )
}

function grows(before: Hold, after: Hold): boolean {
  return before.owner === after.owner ? tokenOf(after) >= tokenOf(before) : tokenOf(after) > tokenOf(before)
}

function tokenOf(hold: Hold | undefined): number {
  return hold?.token ?? 0
}

function lower(before: Hold, after: Hold): Finding {
  return {
    check: 'token',
    lock: after.lock,
    at: after.grantedAt,
    calls: [before.call, after.call],
    what: `call ${after.call} has token ${String(tokenOf(after))} after ${before.call} with ${String(tokenOf(before))}`,
  }
}

/**
 * Whoever held the lock when: of the acknowledged writes no two are on top of the same one. A fence cannot tell apart
 * two whom servers that lose data have given the same token.
 */
export function checkFence(story: Story): Finding[] {
  return locksOf(story).flatMap((lock) => {
    const written = story.of(lock).filter(({ fenced, wroteAt }) => fenced && wroteAt !== undefined)
    return byBase(written)
      .map((group) => {
        const lastWriteAt = Math.max(...group.map(({ wroteAt = 0 }) => wroteAt))
        return group.filter((hold) => tokenLostAt(story, hold) > lastWriteAt)
      })
      .filter((group) => group.length > 1)
      .map((group) => ({
        check: 'fence',
        lock,
        at: Math.max(...group.map(({ wroteAt = 0 }) => wroteAt)),
        calls: group.map(({ call }) => call),
        what: `the fence let calls ${group.map(({ call }) => call).join(' and ')} write on top of the same update`,
      }))
  })
}

function locksOf({ terms }: Story): string[] {
  return terms.locks.filter(({ kind }) => kind === 'fenced').map(({ name }) => name)
}
