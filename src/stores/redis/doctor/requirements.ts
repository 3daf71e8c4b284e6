/** What each kind of object needs of its user's rights. A test compares this with the scripts themselves. */
import type { ObjectKind } from '../../../engine/facts.js'
import {
  fairDeadlines,
  fairQueue,
  fencedToken,
  latchChannel,
  lockChannel,
  lockTombstone,
  mutexChannel,
  mutexTombstone,
  permitLeases,
  presenceKey,
  readWriteChannel,
  requestKey,
  semaphoreChannel,
  suffixed,
  watchMarks,
} from '../names.js'

/** A key or channel beside the name: what an ACL rule says, and the one that belongs to a name. */
export interface Derived {
  readonly pattern: string
  readonly of: (name: string) => string
}

/** What one kind of object needs. */
export interface Needs {
  /** Of its scripts. */
  readonly commands: readonly string[]
  readonly keys: readonly Derived[]
  readonly channels: readonly Derived[]
}

/** Stands for the pattern of the names themselves, which only the user knows. */
export const YOUR_NAMES = '<your names>'

/** Any owner will do: nobody has it. */
const OWNER = '00000000-0000-0000-0000-000000000000:0'

const TOMBSTONE: Derived = { pattern: 'redisson_unlock_latch:*', of: (name) => lockTombstone(name, OWNER) }
const REQUEST: Derived = { pattern: 'holdfast_request:*', of: (name) => requestKey(name, OWNER) }
const LOCK_CHANNEL: Derived = { pattern: 'redisson_lock__channel:*', of: lockChannel }
const FAIR_CHANNEL: Derived = {
  pattern: 'redisson_lock__channel:*',
  of: (name) => `${lockChannel(name)}:${OWNER}`,
}
const SEMAPHORE_CHANNEL: Derived = { pattern: 'redisson_sc:*', of: semaphoreChannel }

const LOCK_COMMANDS = words('del exists hdel hexists hget hgetall hscan hset pexpire pttl set')
const LOCK: Needs = { commands: LOCK_COMMANDS, keys: [TOMBSTONE], channels: [LOCK_CHANNEL] }

/** By the names of the factories. */
export const NEEDS: Readonly<Record<ObjectKind, Needs>> = {
  lock: LOCK,
  multiLock: LOCK,
  spinLock: { ...LOCK, channels: [] },
  redLock: { ...LOCK, commands: [...LOCK_COMMANDS, 'info'] },
  fairLock: {
    commands: [
      ...LOCK_COMMANDS,
      ...words('lindex llen lpop lrange lrem rpush sadd time zadd zcard zrange zrem zscore zunionstore'),
    ],
    keys: [
      TOMBSTONE,
      { pattern: 'redisson_lock_queue:*', of: fairQueue },
      { pattern: 'redisson_lock_timeout:*', of: fairDeadlines },
    ],
    channels: [FAIR_CHANNEL],
  },
  fencedLock: {
    ...LOCK,
    commands: [...LOCK_COMMANDS, ...words('get incr')],
    keys: [TOMBSTONE, { pattern: 'redisson_lock_token:*', of: fencedToken }],
  },
  readWriteLock: {
    commands: [...LOCK_COMMANDS, ...words('hlen hmget hrandfield')],
    keys: [
      TOMBSTONE,
      { pattern: '*:rwlock_timeout:*', of: (name) => suffixed(name, `${OWNER}:rwlock_timeout:1`) },
    ],
    channels: [{ pattern: 'redisson_rwlock:*', of: readWriteChannel }],
  },
  mutex: {
    commands: words('del exists get pexpire pttl set'),
    keys: [{ pattern: 'holdfast_mutex_tombstone:*', of: (name) => mutexTombstone(name, OWNER) }],
    channels: [{ pattern: 'holdfast_mutex__channel:*', of: mutexChannel }],
  },
  semaphore: {
    commands: words('decrby del get incrby pexpire set'),
    keys: [REQUEST],
    channels: [SEMAPHORE_CHANNEL],
  },
  permitSemaphore: {
    commands: words(
      'decrby del exists get incrby persist pexpire pttl set time zadd zcard zcount zrange zrangebyscore zrem zscore',
    ),
    keys: [TOMBSTONE, REQUEST, { pattern: '*:timeout', of: permitLeases }],
    channels: [SEMAPHORE_CHANNEL],
  },
  countDownLatch: {
    commands: words('decr del get hget hincrby hmget hset incr pexpire set'),
    keys: [REQUEST],
    channels: [{ pattern: 'redisson_countdownlatch__channel__*', of: latchChannel }],
  },
  watch: {
    commands: words(
      'dump get getrange hdel hgetall hlen hset lindex llen memory pexpire pttl scan scard strlen type xinfo xlen zcard zrange',
    ),
    keys: [{ pattern: 'holdfast_watch:*', of: watchMarks }],
    channels: [],
  },
  identity: {
    commands: words('del get set'),
    keys: [{ pattern: 'holdfast_process:*', of: presenceKey }],
    channels: [],
  },
  locks: {
    commands: words('exists get hexists hget hgetall hscan lrange pttl scan strlen type zrangebyscore'),
    keys: [
      { pattern: 'redisson_lock_queue:*', of: fairQueue },
      { pattern: '*:rwlock_timeout:*', of: (name) => suffixed(name, `${OWNER}:rwlock_timeout:1`) },
      { pattern: '*:timeout', of: permitLeases },
    ],
    channels: [],
  },
  redisGuard: { commands: words('hdel hexists hget hlen hset'), keys: [], channels: [] },
}

/** The commands of these kinds, each once. */
export function commandsOf(objects: readonly ObjectKind[]): readonly string[] {
  return [...new Set(objects.flatMap((object) => NEEDS[object].commands))]
}

function words(text: string): readonly string[] {
  return text.split(' ')
}
