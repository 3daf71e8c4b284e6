/**
 * Names and default arguments for the script tests. Keys and channels are literals, so they also check the
 * naming code.
 */
import type {
  LockAcquireArgs,
  LockForceArgs,
  LockReleaseArgs,
  MutexAcquireArgs,
  MutexForceArgs,
  MutexReleaseArgs,
} from '../../../../src/stores/redis/scripts.ts'
import type { Message } from '../../../support/raw.ts'
import { text, type Entry } from './fixture.ts'

export const OWNER = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:57'
export const OTHER = '1c6e9b0a-0d7c-4f55-8a56-0f6c1f1f2f3f:4503599627370497'

export const LOCK = 'orders:42'
export const LOCK_CHANNEL = 'redisson_lock__channel:{orders:42}'
export const TOMBSTONE_KEY = `redisson_unlock_latch:{orders:42}:${OWNER}`

export const MUTEX = 'report'
export const MUTEX_CHANNEL = 'holdfast_mutex__channel:{report}'
export const MUTEX_TOMBSTONE_KEY = `holdfast_mutex_tombstone:{report}:${OWNER}`

/** The arguments of a first attempt on an object without a reservation or a waitlist. */
export const UNRESERVED = {
  reservation: 'redisson_unlock_latch:{orders:42}:reservation',
  waitlist: 'redisson_unlock_latch:{orders:42}:waitlist',
  waitedMs: 0,
  waiter: '',
}

/** The message that a release publishes. */
export const unlocked: Message = { channel: LOCK_CHANNEL, payload: '0' }
export const mutexUnlocked: Message = { channel: MUTEX_CHANNEL, payload: '0' }

/** A tombstone with a TTL of 60 s. */
export const tombstoneEntry: Entry = text('1', 60_000)

/** Builds arguments for the lock scripts, with defaults. */
export const locks = {
  acquire(args: Partial<LockAcquireArgs> = {}): LockAcquireArgs {
    const { lock = LOCK, owner = OWNER } = args
    const tombstone = `redisson_unlock_latch:{${lock}}:${owner}`
    return { lock, tombstone, ...UNRESERVED, owner, count: 1, leaseMs: 30_000, ...args }
  },
  release(args: Partial<LockReleaseArgs> = {}): LockReleaseArgs {
    const { lock = LOCK, owner = OWNER } = args
    const tombstone = `redisson_unlock_latch:{${lock}}:${owner}`
    const channel = `redisson_lock__channel:{${lock}}`
    return {
      lock,
      tombstone,
      owner,
      channel,
      publish: 'PUBLISH',
      keepMs: 0,
      tombstoneMs: 0,
      ttlRange: '',
      ...args,
    }
  },
  force(owners: readonly string[]): LockForceArgs {
    return { lock: LOCK, channel: LOCK_CHANNEL, publish: 'PUBLISH', owners }
  },
}

/** Builds arguments for the mutex scripts, with defaults. */
export const mutexes = {
  acquire(args: Partial<MutexAcquireArgs> = {}): MutexAcquireArgs {
    const { mutex = MUTEX, owner = OWNER } = args
    const tombstone = `holdfast_mutex_tombstone:{${mutex}}:${owner}`
    const reservation = `holdfast_mutex_tombstone:{${mutex}}:reservation`
    const waitlist = `holdfast_mutex_tombstone:{${mutex}}:waitlist`
    return {
      mutex,
      tombstone,
      reservation,
      waitlist,
      waitedMs: 0,
      waiter: '',
      owner,
      leaseMs: 30_000,
      ...args,
    }
  },
  release(args: Partial<MutexReleaseArgs> = {}): MutexReleaseArgs {
    const { mutex = MUTEX, owner = OWNER } = args
    const tombstone = `holdfast_mutex_tombstone:{${mutex}}:${owner}`
    const channel = `holdfast_mutex__channel:{${mutex}}`
    return { mutex, tombstone, owner, channel, publish: 'PUBLISH', keepMs: 0, tombstoneMs: 0, ...args }
  },
  force(owner: string): MutexForceArgs {
    return { mutex: MUTEX, owner, channel: MUTEX_CHANNEL, publish: 'PUBLISH' }
  },
}
