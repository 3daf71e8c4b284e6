/** Checks clock offset and notifications between a database and this process. */
import type { DatabaseFacts } from '../../engine/facts.js'
import { findingsOf, whole, type Find, type Finding, type Words } from '../finding.js'

/** Checks the clock offset between database and client, allowing for measurement error. */
export function judgeDatabaseClock(
  { clock }: DatabaseFacts,
  toleranceMs: number,
  find: Find,
): readonly Finding[] {
  if ('why' in clock) return []
  const { offsetMs, uncertaintyMs } = clock.value
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  return [
    find('warning', 'clock-offset', {
      what: `The database's clock is ${whole(Math.abs(offsetMs))} ms ${offsetMs > 0 ? 'ahead of' : 'behind'} this process's (to within ${whole(uncertaintyMs)} ms); ${whole(toleranceMs)} ms are tolerated.`,
      consequence:
        'only the database’s clock counts for locks. If it is the wrong one, leases expire early, while still held, when it is set forward or a replica with the right time takes over.',
      remedy: 'use NTP or chrony to sync the clocks of all servers.',
    }),
  ]
}

const DEAF =
  'waiters are not notified of releases: they poll, can be up to half a second late, and cost the database up to 50 reads a second each.'
const DIRECT = 'pass a pool that connects directly to the database as the subscriber option'

/** Checks that a test notification arrived. */
export function judgeMessage(
  { dialect, notificationReceived: heard, separateSubscriber: ownSubscriber }: DatabaseFacts,
  off: boolean,
): readonly Finding[] {
  const find = findingsOf('client')
  if (dialect === 'postgres' && off)
    return [
      find('note', 'subscriber-off', {
        what: "The option subscriber is 'off'.",
        consequence: DEAF,
        remedy: 'leave the option out, unless you need to save connections.',
      }),
    ]
  if (heard === undefined) return []
  if ('why' in heard)
    return [
      find('warning', 'subscriber-fails', {
        what: `Cannot listen for notifications: ${heard.why.replace(/\.$/, '')}.`,
        consequence: DEAF,
        remedy: `allow one more connection, or ${DIRECT}.`,
      }),
    ]
  return heard.value ? [] : [find('warning', 'message-lost', ownSubscriber ? ELSEWHERE : POOLED)]
}

/** LISTEN succeeded, so waiters keep the slow poll interval. */
const LATE = 'waiters are not notified of releases: they poll, and can be up to five seconds late.'

const POOLED: Words = {
  what: 'LISTEN succeeds, but a test notification does not arrive: a pooler such as PgBouncer is in between.',
  consequence: LATE,
  remedy: `${DIRECT}. Locks themselves may go through the pooler.`,
}

const ELSEWHERE: Words = {
  what: 'The subscriber is listening, but does not receive notifications sent by the client.',
  consequence: LATE,
  remedy:
    'connect it to the same server and the same database, without a pooler: PostgreSQL notifies only within a database.',
}
