/** Checks that release messages reach waiters. */
import type { RedisFacts, PrimaryFacts } from '../../engine/facts.ts'
import { findingFactory, type FindingFactory, type Finding } from '../finding.ts'
import { configRemedy } from '../remedies.ts'

/** Checks that the subscriber connection is enabled and can subscribe. */
export function checkSubscriber({ subscriber }: RedisFacts, subscriberOff: boolean): readonly Finding[] {
  const finding = findingFactory('client')
  if (subscriberOff)
    return [
      finding('note', 'subscriber-off', {
        what: "The subscriber option is 'off'.",
        consequence: 'waiters are not notified of releases: they poll, and can be up to five seconds late.',
        remedy: 'remove the option, unless you need to save connections.',
      }),
    ]
  if (subscriber === undefined || 'value' in subscriber) return []
  return [
    finding('warning', 'subscriber-fails', {
      what: `Cannot subscribe to channels: ${subscriber.why}`,
      consequence: 'waiters are not notified of releases: they poll, and can be up to five seconds late.',
      remedy:
        'grant the user +subscribe +unsubscribe (in a cluster also +ssubscribe +sunsubscribe) and access to the channels, and allow one more connection.',
    }),
  ]
}

/**
 * Checks that Holdfast uses the same pub/sub mode as Redisson, which uses sharded pub/sub if the cluster
 * supports it.
 */
export function checkShardedPubSub(
  { cluster, shardedPubSub }: Pick<RedisFacts, 'cluster' | 'shardedPubSub'>,
  { sharded }: PrimaryFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if (!cluster) return []
  if ('why' in sharded)
    return shardedPubSub === 'auto' ? [shardedSupportUnknownFinding(sharded.why, finding)] : []
  if (shardedPubSub === 'off' && sharded.value)
    return [
      finding('warning', 'sharded-differs', {
        what: "The shardedPubSub option is 'off', and the server supports sharded pub/sub.",
        consequence:
          'Redisson (AUTO) and other Holdfast instances use sharded pub/sub by default, so they and this instance miss each other’s release notifications.',
        remedy: "remove the option, or set OFF in Redisson and 'off' in every Holdfast.",
      }),
    ]
  if (shardedPubSub === 'on' && !sharded.value)
    return [
      finding('error', 'sharded-differs', {
        what: "The shardedPubSub option is 'on', and the server does not support sharded pub/sub.",
        consequence: 'no notifications are sent or received: waiters poll, and can be seconds late.',
        remedy: "remove the option, or set 'off'.",
      }),
    ]
  return []
}

function shardedSupportUnknownFinding(reason: string, finding: FindingFactory): Finding {
  return finding('warning', 'sharded-differs', {
    what: `PUBSUB SHARDNUMSUB is refused: ${reason}`,
    consequence:
      'Holdfast falls back to non-sharded pub/sub. Redisson clients with permission for this command use sharded pub/sub, so they and Holdfast miss each other’s release notifications.',
    remedy: "grant the user +pubsub, or set shardedPubSub to match Redisson ('on' with Redis 7.0 or later).",
  })
}

/** Checks that the server sends keyspace notifications, which `holdfast.watch()` uses to avoid polling. */
export function checkKeyspaceEvents({ settings }: PrimaryFacts, finding: FindingFactory): readonly Finding[] {
  const keyspaceEventsSetting = settings.get('notify-keyspace-events')
  if (keyspaceEventsSetting === undefined || 'why' in keyspaceEventsSetting) return []
  if (keyspaceEventsSetting.value.includes('K') && keyspaceEventsSetting.value.includes('A')) return []
  return [
    finding('note', 'keyspace-events', {
      what: `notify-keyspace-events is ${keyspaceEventsSetting.value === '' ? 'empty' : keyspaceEventsSetting.value}.`,
      consequence: 'watches miss some or all write notifications, and poll instead. Locks are not affected.',
      remedy: `if watches are in use, ${configRemedy(`notify-keyspace-events ${keyspaceEventsSetting.value}KA`)}`,
    }),
  ]
}
