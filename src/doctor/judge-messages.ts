/** Checks that release messages reach waiters. */
import type { Examination, PrimaryFacts } from '../engine/examination.js'
import { findingsOf, type Find, type Finding } from './finding.js'

/** Judges the subscriber connection. */
export function judgeSubscriber({ subscriber }: Examination, off: boolean): readonly Finding[] {
  const find = findingsOf('client')
  if (off)
    return [
      find('note', 'subscriber-off', {
        what: "The option subscriber is 'off'.",
        consequence: 'waiters hear of no release: they look again by themselves, up to five seconds late.',
        remedy: 'leave the option out, unless connections are dear.',
      }),
    ]
  if (subscriber === undefined || 'value' in subscriber) return []
  return [
    find('warning', 'subscriber-fails', {
      what: `Channels cannot be listened to: ${subscriber.why}`,
      consequence: 'waiters hear of no release: they look again by themselves, up to five seconds late.',
      remedy:
        'allow the user +subscribe +unsubscribe (in a cluster also +ssubscribe +sunsubscribe) and the channels, and one connection more.',
    }),
  ]
}

/** Checks that Holdfast publishes as Redisson does: sharded, if the cluster supports it. */
export function judgeSharding(
  { cluster, shardedPubSub }: Pick<Examination, 'cluster' | 'shardedPubSub'>,
  { sharded }: PrimaryFacts,
  find: Find,
): readonly Finding[] {
  if (!cluster) return []
  if ('why' in sharded) return shardedPubSub === 'auto' ? [notSaid(sharded.why, find)] : []
  if (shardedPubSub === 'off' && sharded.value)
    return [
      find('warning', 'sharded-differs', {
        what: "The option shardedPubSub is 'off', and the server can tell messages by slot.",
        consequence:
          'Redisson does so by its own choice (AUTO), and so do other Holdfasts: neither side hears of the releases of the other.',
        remedy: "leave the option out, or set OFF in Redisson and 'off' in every Holdfast.",
      }),
    ]
  if (shardedPubSub === 'on' && !sharded.value)
    return [
      find('error', 'sharded-differs', {
        what: "The option shardedPubSub is 'on', and the server cannot tell messages by slot.",
        consequence:
          'no message is sent and none is heard: waiters look again by themselves, and come seconds late.',
        remedy: "leave the option out, or set 'off'.",
      }),
    ]
  return []
}

function notSaid(why: string, find: Find): Finding {
  return find('warning', 'sharded-differs', {
    what: `PUBSUB SHARDNUMSUB is refused: ${why}`,
    consequence:
      'Holdfast tells messages to the whole cluster then. A Redisson whose user may ask tells them by slot, and neither side hears of the releases of the other.',
    remedy:
      "allow the user +pubsub, or set shardedPubSub to what Redisson does ('on' with Redis 7.0 or later).",
  })
}

/** Checks keyspace notifications, which watches use. */
export function judgeEvents({ settings }: PrimaryFacts, find: Find): readonly Finding[] {
  const events = settings.get('notify-keyspace-events')
  if (events === undefined || 'why' in events) return []
  if (events.value.includes('K') && events.value.includes('A')) return []
  return [
    find('note', 'keyspace-events', {
      what: `notify-keyspace-events is ${events.value === '' ? 'empty' : events.value}.`,
      consequence:
        'a watch hears of few writes or none, and looks at its keys from time to time. Locks do not need it.',
      remedy: 'CONFIG SET notify-keyspace-events KA, if watches are in use.',
    }),
  ]
}
