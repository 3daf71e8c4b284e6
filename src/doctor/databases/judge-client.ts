/** Checks clock offset and notifications between a database and this process. */
import type { DatabaseFacts } from '../../engine/examination.js'
import { findingsOf, type Find, type Finding, type Words } from '../finding.js'

/** Checks the clock offset between database and client, allowing for measurement error. */
export function judgeDatabaseClock(
  { clock }: DatabaseFacts,
  toleranceMs: number,
  find: Find,
): readonly Finding[] {
  if ('why' in clock) return []
  const { offsetMs, uncertaintyMs } = clock.value
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  const [far, sure, tolerated] = [Math.abs(offsetMs), uncertaintyMs, toleranceMs].map(whole)
  return [
    find('warning', 'clock-offset', {
      what: `The database's clock is ${String(far)} ms ${offsetMs > 0 ? 'ahead of' : 'behind'} this process's (to within ${String(sure)} ms); ${String(tolerated)} ms are tolerated.`,
      consequence:
        'only the database’s clock counts for locks. If it is the wrong one, leases end early, under their holders, on the day that it is set forward or a replica with the right time takes over.',
      remedy: 'let NTP or chrony keep the clocks of all servers.',
    }),
  ]
}

function whole(ms: number): number {
  return Math.ceil(ms)
}

const DEAF =
  'waiters hear of no release: they ask again and again, come up to half a second late, and cost the database up to 50 reads a second each.'
const DIRECT = 'pass a pool that leads to the database itself as the option subscriber'

/** Checks that a test notification arrived. */
export function judgeMessage(
  { dialect, heard, ownSubscriber }: DatabaseFacts,
  off: boolean,
): readonly Finding[] {
  const find = findingsOf('client')
  if (dialect === 'postgres' && off)
    return [
      find('note', 'subscriber-off', {
        what: "The option subscriber is 'off'.",
        consequence: DEAF,
        remedy: 'leave the option out, unless connections are dear.',
      }),
    ]
  if (heard === undefined) return []
  if ('why' in heard)
    return [
      find('warning', 'subscriber-fails', {
        what: `Messages cannot be listened to: ${heard.why.replace(/\.$/, '')}.`,
        consequence: DEAF,
        remedy: `allow one connection more, or ${DIRECT}.`,
      }),
    ]
  return heard.value ? [] : [find('warning', 'message-lost', ownSubscriber ? ELSEWHERE : POOLED)]
}

/** LISTEN succeeded, so waiters keep the slow poll interval. */
const LATE = 'waiters hear of no release: they look again by themselves, up to five seconds late.'

const POOLED: Words = {
  what: 'LISTEN is taken, and a message to oneself does not arrive: a pooler such as PgBouncer stands in between.',
  consequence: LATE,
  remedy: `${DIRECT}. Locks themselves may go through the pooler.`,
}

const ELSEWHERE: Words = {
  what: 'The subscriber listens, and does not hear what is sent over the client.',
  consequence: LATE,
  remedy:
    'give it the same server and the same database, since PostgreSQL tells no others, and no pooler in between.',
}
