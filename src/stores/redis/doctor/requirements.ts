/**
 * The commands, keys and channels that an ACL must allow for each kind of lock or synchronizer. A test
 * compares these lists with the Lua scripts.
 */
import type { ObjectKind, Usage } from '../../../engine/facts.ts'
import { tickNameOf } from '../../../engine/operations/tick.ts'
import {
  fairDeadlinesKey,
  fairQueueKey,
  fencingTokenKey,
  latchChannel,
  lockChannel,
  lockTombstoneKey,
  mutexChannel,
  mutexTombstoneKey,
  permitLeasesKey,
  presenceKey,
  readWriteChannel,
  requestKey,
  semaphoreChannel,
  suffixedName,
  watchCheckpointsKey,
} from '../names.ts'

/**
 * A key or channel whose name is derived from a lock's name. It consists of the ACL pattern that covers such
 * names, and the function that builds the name.
 */
export interface DerivedKeyOrChannel {
  readonly pattern: string
  readonly forName: (name: string) => string
}

/** The ACL permissions that one kind of lock or synchronizer requires. */
export interface AclRequirements {
  /** The Redis commands that the Lua scripts of this lock or synchronizer call with the default options. */
  readonly commands: readonly string[]
  readonly keys: readonly DerivedKeyOrChannel[]
  readonly channels: readonly DerivedKeyOrChannel[]
}

/**
 * A placeholder in the doctor's suggested ACL rules. It stands for the key pattern of the application's lock
 * names, which Holdfast does not know.
 */
export const USER_NAMES_PLACEHOLDER = '<your names>'

/** A well-formed owner id that no real client has. */
const PROBE_OWNER = '00000000-0000-0000-0000-000000000000:0'

const TOMBSTONE_KEY: DerivedKeyOrChannel = {
  pattern: 'redisson_unlock_latch:*',
  forName: (name) => lockTombstoneKey(name, PROBE_OWNER),
}
const REQUEST_RECORD_KEY: DerivedKeyOrChannel = {
  pattern: 'holdfast_request:*',
  forName: (name) => requestKey(name, PROBE_OWNER),
}
const LOCK_CHANNEL: DerivedKeyOrChannel = { pattern: 'redisson_lock__channel:*', forName: lockChannel }
const FAIR_CHANNEL: DerivedKeyOrChannel = {
  pattern: 'redisson_lock__channel:*',
  forName: (name) => `${lockChannel(name)}:${PROBE_OWNER}`,
}
const SEMAPHORE_CHANNEL: DerivedKeyOrChannel = { pattern: 'redisson_sc:*', forName: semaphoreChannel }

const LOCK_COMMANDS = commandList('del exists hdel hexists hget hgetall hscan hset pexpire pttl set')
const LOCK_REQUIREMENTS: AclRequirements = {
  commands: LOCK_COMMANDS,
  keys: [TOMBSTONE_KEY],
  channels: [LOCK_CHANNEL],
}

/** The ACL requirements of each kind of lock or synchronizer, keyed by the name of its factory method. */
export const ACL_REQUIREMENTS: Readonly<Record<ObjectKind, AclRequirements>> = {
  lock: LOCK_REQUIREMENTS,
  multiLock: LOCK_REQUIREMENTS,
  spinLock: { ...LOCK_REQUIREMENTS, channels: [] },
  redLock: { ...LOCK_REQUIREMENTS, commands: [...LOCK_COMMANDS, 'info'] },
  fairLock: {
    commands: [
      ...LOCK_COMMANDS,
      ...commandList(
        'lindex llen lpop lrange lrem rpush sadd time zadd zcard zrange zrem zscore zunionstore',
      ),
    ],
    keys: [
      TOMBSTONE_KEY,
      { pattern: 'redisson_lock_queue:*', forName: fairQueueKey },
      { pattern: 'redisson_lock_timeout:*', forName: fairDeadlinesKey },
    ],
    channels: [FAIR_CHANNEL],
  },
  fencedLock: {
    ...LOCK_REQUIREMENTS,
    commands: [...LOCK_COMMANDS, ...commandList('get incr time')],
    keys: [TOMBSTONE_KEY, { pattern: 'redisson_lock_token:*', forName: fencingTokenKey }],
  },
  once: {
    ...LOCK_REQUIREMENTS,
    commands: [...LOCK_COMMANDS, ...commandList('get time')],
    keys: [TOMBSTONE_KEY, { pattern: 'holdfast_tick:*', forName: tickNameOf }],
  },
  readWriteLock: {
    commands: [...LOCK_COMMANDS, ...commandList('hlen hmget hrandfield')],
    keys: [
      TOMBSTONE_KEY,
      {
        pattern: '*:rwlock_timeout:*',
        forName: (name) => suffixedName(name, `${PROBE_OWNER}:rwlock_timeout:1`),
      },
    ],
    channels: [{ pattern: 'redisson_rwlock:*', forName: readWriteChannel }],
  },
  mutex: {
    commands: commandList('del exists get pexpire pttl set'),
    keys: [
      { pattern: 'holdfast_mutex_tombstone:*', forName: (name) => mutexTombstoneKey(name, PROBE_OWNER) },
    ],
    channels: [{ pattern: 'holdfast_mutex__channel:*', forName: mutexChannel }],
  },
  semaphore: {
    commands: commandList('decrby del get incrby pexpire set'),
    keys: [REQUEST_RECORD_KEY],
    channels: [SEMAPHORE_CHANNEL],
  },
  permitSemaphore: {
    commands: commandList(
      'decrby del exists get incrby persist pexpire pttl set time zadd zcard zcount zrange zrangebyscore zrem zscore',
    ),
    keys: [TOMBSTONE_KEY, REQUEST_RECORD_KEY, { pattern: '*:timeout', forName: permitLeasesKey }],
    channels: [SEMAPHORE_CHANNEL],
  },
  countDownLatch: {
    commands: commandList('decr del get hget hincrby hmget hset incr pexpire pttl set'),
    keys: [REQUEST_RECORD_KEY],
    channels: [{ pattern: 'redisson_countdownlatch__channel__*', forName: latchChannel }],
  },
  watch: {
    commands: commandList(
      'dump get getrange hdel hgetall hlen hset lindex llen memory pexpire pttl scan scard strlen type xinfo xlen zcard zrange',
    ),
    keys: [{ pattern: 'holdfast_watch:*', forName: watchCheckpointsKey }],
    channels: [],
  },
  identity: {
    commands: commandList('del get set'),
    keys: [{ pattern: 'holdfast_process:*', forName: presenceKey }],
    channels: [],
  },
  locks: {
    commands: commandList('exists get hexists hget hgetall hscan lrange pttl scan strlen type zrangebyscore'),
    keys: [
      { pattern: 'redisson_lock_queue:*', forName: fairQueueKey },
      {
        pattern: '*:rwlock_timeout:*',
        forName: (name) => suffixedName(name, `${PROBE_OWNER}:rwlock_timeout:1`),
      },
      { pattern: '*:timeout', forName: permitLeasesKey },
    ],
    channels: [],
  },
  redisGuard: { commands: commandList('hdel hexists hget hlen hset'), keys: [], channels: [] },
}

/** Returns the commands that the given kinds of lock or synchronizer require, without duplicates. */
export function requiredCommands(usage: Usage): readonly string[] {
  return [...new Set(usage.objects.flatMap((object) => commandsOf(object, usage)))]
}

/** Returns the commands that one kind of lock or synchronizer requires with these options. */
export function commandsOf(object: ObjectKind, { fencingTokens }: Omit<Usage, 'objects'>): readonly string[] {
  const { commands } = ACL_REQUIREMENTS[object]
  return object === 'fencedLock' && fencingTokens === 'counter'
    ? commands.filter((command) => command !== 'time')
    : commands
}

function commandList(text: string): readonly string[] {
  return text.split(' ')
}
