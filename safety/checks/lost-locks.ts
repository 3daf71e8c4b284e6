/**
 * Checks that no lock is granted while a server may have dropped held ones, and their holders cannot know that yet:
 * just after a restart, and during evictions. `docs/stores/redis-details.md` has both promises and their limits.
 *
 * The checks do not wait for two holders. The run's leases are so short that holders mostly win that race anyway.
 */
import { cachePerHistory } from '../history/cached.ts'
import type { Hold, History, Restart, ServerLoss } from '../history/history.ts'
import { addRunningTime } from '../history/intervals.ts'
import { pollableLocks } from '../workloads/lock-specs.ts'
import type { Finding } from './findings.ts'

/** How long grants wait after a restart, and how long holders may take to find out that their locks are gone. */
export const RESTART_PAUSE_MS = 2_000
/** How long a process relies on one reading of `INFO`. */
export const READING_TTL_MS = 1_000
/** A process sees evictions in two readings that are half a second apart, and may use another reading until then. */
const NOTICE_EVICTIONS_MS = 500 + READING_TTL_MS

/** Reports the grants that did not wait after a restart. */
export function checkRestartPause(history: History): Finding[] {
  const holds = holdsOnOneServer(history)
  return history.restarts.flatMap((restart) =>
    holds
      .filter((hold) => skipsRestartPause(history, hold, restart))
      .map(({ call, lock, grantedAt: at }): Finding => {
        const message = `call ${call} was granted the lock ${(at - restart.from).toFixed(0)} ms after the server restarted`
        return { check: 'restart', lock, at, message, calls: [call] }
      }),
  )
}

/** Whether a process that must have noticed this restart granted the lock before the pause can have ended. */
export function skipsRestartPause(history: History, hold: Hold, { killedAt, from }: Restart): boolean {
  const { process, grantedAt } = hold
  // A grant that was requested earlier may come from the old server.
  if (grantedAt >= from + RESTART_PAUSE_MS || requestedAt(hold) <= killedAt) return false
  // A new process cannot tell a restart from a first start.
  if (!history.holds.some((earlier) => earlier.process === process && earlier.grantedAt < killedAt))
    return false
  if (history.clientByProcess.get(process) !== 'valkey-glide') return true
  // That client reconnects without any sign, so its last reading of the old server stays in use.
  const lastReadingAt = addRunningTime(killedAt, history.config.renewalReplyMs, history.pauses(process))
  return requestedAt(hold) > lastReadingAt + READING_TTL_MS
}

/** Reports the grants that an evicting server made to a process which had had time to notice the evictions. */
export function checkEvictionGate(history: History): Finding[] {
  return [...grantsDespiteEvictions(history)].map(({ call, lock, grantedAt: at }): Finding => {
    const message = `call ${call} was granted the lock although its process must have seen that the server evicts locks`
    return { check: 'eviction', lock, at, message, calls: [call] }
  })
}

/**
 * Returns the grants that should have been refused because of evictions. A process's time to notice them starts with
 * its first grant among them, which took a reading. So no stall can make a correct process seem late.
 */
export const grantsDespiteEvictions = cachePerHistory((history): ReadonlySet<Hold> => {
  const lateGrants = history.evictions.flatMap((eviction) => {
    const holdsByProcess = Map.groupBy(acquiredDuring(history, eviction), ({ process }) => process)
    return [...holdsByProcess.values()].flatMap((holds) => {
      const noticedAt = Math.min(...holds.map(({ grantedAt }) => grantedAt)) + NOTICE_EVICTIONS_MS
      return holds.filter((hold) => requestedAt(hold) > noticedAt)
    })
  })
  return new Set(lateGrants)
})

/** Leaves out the members of multi-locks, which may have been granted long before their call ended. */
function acquiredDuring(history: History, eviction: ServerLoss): Hold[] {
  return holdsOnOneServer(history)
    .filter((hold) => requestedAt(hold) > eviction.from && hold.grantedAt < eviction.to)
    .filter(
      ({ lock, attempt }) => history.evictionsOf(lock).includes(eviction) && attempt.whole === undefined,
    )
    .filter((hold) => !mayBeHandOff(history, hold))
}

/** Leaves out red locks, which may have had their majority without the server in question. */
function holdsOnOneServer(history: History): Hold[] {
  return pollableLocks(history.config.locks).flatMap(({ name }) => history.holdsOf(name))
}

/** Returns a time before the request that was granted, or `-Infinity` if the hold continues an earlier one. */
function requestedAt({ attempt, ownership: { grants } }: Hold): number {
  return attempt.parent === undefined && grants[0].attempt === attempt ? grants[0].from : -Infinity
}

/** A holder may pass its lock to a waiter in the same process. That needs the key, so it is safe among evictions. */
function mayBeHandOff(history: History, { lock, process, attempt, grantedAt }: Hold): boolean {
  return history
    .holdsOf(lock)
    .some(
      ({ process: giver, releaseAt = Infinity, released }) =>
        giver === process && releaseAt < grantedAt && (released?.at ?? Infinity) >= attempt.invokedAt,
    )
}
