/**
 * Checks the login, the clock offset between the database and this process, and that notifications reach this process.
 */
import type { DatabaseFacts } from '../../engine/facts.ts'
import { MYSQL_LOGIN_ADVICE } from '../../stores/address/syntax.ts'
import { findingFactory, formatMs, type FindingFactory, type Finding, type FindingText } from '../finding.ts'

/** Checks that the client can still log in once MySQL has emptied its cache of logins. */
export function checkLogin({ needsCachedLogin }: DatabaseFacts, finding: FindingFactory): readonly Finding[] {
  if (needsCachedLogin === undefined || 'why' in needsCachedLogin || !needsCachedLogin.value) return []
  return [
    finding('warning', 'login-cached', {
      what: "The login works only while the server remembers it: the user has caching_sha2_password, and the client has neither TLS nor the server's public key.",
      consequence:
        'after a restart, a failover or FLUSH PRIVILEGES, Holdfast cannot log in, and held locks are lost when their leases expire.',
      remedy: `${MYSQL_LOGIN_ADVICE}.`,
    }),
  ]
}

/** Checks the clock offset between database and client, allowing for measurement error. */
export function checkDatabaseClock(
  { clock }: DatabaseFacts,
  toleranceMs: number,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in clock) return []
  const { offsetMs, uncertaintyMs } = clock.value
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  return [
    finding('warning', 'clock-offset', {
      what: `The database's clock is ${formatMs(Math.abs(offsetMs))} ms ${offsetMs > 0 ? 'ahead of' : 'behind'} the local clock (±${formatMs(uncertaintyMs)} ms); clockTolerance is ${formatMs(toleranceMs)} ms.`,
      consequence:
        'leases are timed by the database’s clock. If that clock is wrong, correcting it or promoting a replica can move the time forward and end leases early.',
      remedy:
        "use NTP or chrony to sync the clocks of all servers. Correct a server's clock gradually, because a step forward ends leases early.",
    }),
  ]
}

const NO_LISTENER_CONSEQUENCE =
  'waiters are not notified of releases: they poll, and can be up to half a second late. Each waiter makes up to 50 reads a second.'
const DIRECT_POOL_REMEDY = 'set the subscriber option to a pool that connects directly to the database'

/** Checks that a test notification arrived. */
export function checkNotifications(
  { dialect, notificationReceived, separateSubscriber }: DatabaseFacts,
  subscriberOff: boolean,
): readonly Finding[] {
  const finding = findingFactory('client')
  if (dialect === 'postgres' && subscriberOff)
    return [
      finding('note', 'subscriber-off', {
        what: "The subscriber option is 'off'.",
        consequence: NO_LISTENER_CONSEQUENCE,
        remedy: 'remove the option, unless you need to save connections.',
      }),
    ]
  if (notificationReceived === undefined) return []
  if ('why' in notificationReceived)
    return [
      finding('warning', 'subscriber-fails', {
        what: `Cannot listen for notifications: ${notificationReceived.why.replace(/\.$/, '')}.`,
        consequence: NO_LISTENER_CONSEQUENCE,
        remedy: `allow one more connection, or ${DIRECT_POOL_REMEDY}.`,
      }),
    ]
  return notificationReceived.value
    ? []
    : [
        finding(
          'warning',
          'message-lost',
          separateSubscriber ? WRONG_SUBSCRIBER_FINDING_TEXT : POOLER_FINDING_TEXT,
        ),
      ]
}

/**
 * The consequence to report when LISTEN succeeds but notifications do not arrive. The delay is long in that
 * case, because waiters rely on notifications and poll only rarely.
 */
const LOST_NOTIFICATION_CONSEQUENCE =
  'waiters are not notified of releases: they poll, and can be up to five seconds late.'

const POOLER_FINDING_TEXT: FindingText = {
  what: 'LISTEN succeeds, but a test notification does not arrive: a pooler such as PgBouncer is in between.',
  consequence: LOST_NOTIFICATION_CONSEQUENCE,
  remedy: `${DIRECT_POOL_REMEDY}. Locks themselves may go through the pooler.`,
}

const WRONG_SUBSCRIBER_FINDING_TEXT: FindingText = {
  what: 'The subscriber is listening, but does not receive notifications sent by the client.',
  consequence: LOST_NOTIFICATION_CONSEQUENCE,
  remedy:
    'connect the subscriber to the same server and database as the client, without a pooler: PostgreSQL notifies only within a database.',
}
