import type { Lease } from '../lease/hold/lease.js'
import type { AcquireOptions, NestingOptions } from '../options/options.js'
import type { Holder } from './holder.js'
import type { BackoffPolicy } from '../lease/targets/backoff.js'

/** A callback that runs while the lock is held. */
export type UnderLease<T, L extends Lease = Lease> = (lease: L) => T | PromiseLike<T>

/** The result of `tryUsing`. */
export type TryUsingResult<T> = Acquired<T> | NotAcquired

/** The callback ran. */
export interface Acquired<T> {
  /** The lock was acquired. */
  readonly acquired: true
  /** What the callback returned. */
  readonly value: T
}

/** Somebody else had the lock; the callback did not run. */
export interface NotAcquired {
  /** The lock was busy. */
  readonly acquired: false
}

/** The methods shared by all locks with one holder at a time. */
export interface ExclusiveLock<L extends Lease = Lease> {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Waits for the lock, by default until `signal` aborts.
   * @throws WaitTimeoutError when `waitTime` is over, UnavailableError, WrongTypeError, ClosedError, or the
   * signal's reason
   */
  acquire(options?: AcquireOptions): Promise<L>
  /**
   * Tries once, or for `waitTime`. Resolves to null if the lock is busy.
   * @throws UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  tryAcquire(options?: AcquireOptions): Promise<L | null>
  /**
   * Acquires, runs the callback, releases. If the lease is lost, `lease.signal` aborts, but the callback is
   * still awaited and its error takes precedence.
   * @throws what the callback throws; LeaseLostError with the callback's `value` if the lease was lost; what
   * `acquire` throws
   */
  using<T>(callback: UnderLease<T, L>): Promise<T>
  /** Acquires with these options, runs the callback, releases. */
  using<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<T>
  /** Like `using`, but tries only once, or for `waitTime`. @throws as `using`, but not when busy */
  tryUsing<T>(callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  /** Tries to acquire with these options, and runs the callback on success. */
  tryUsing<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  /**
   * Whether anybody holds the lock. Asks the primary.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  isLocked(): Promise<boolean>
  /**
   * Whether this owner (`lease.owner`) holds the lock.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  isHeldBy(owner: string): Promise<boolean>
  /**
   * The holder of the lock (or of this side of a read/write lock), if any; the first if there are several
   * readers.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  holder(): Promise<Holder | undefined>
  /**
   * Milliseconds until the lock expires: 0 if free, `Infinity` if its key has no TTL.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  remainingTime(): Promise<number>
  /**
   * For operators: frees the lock regardless of its holder, who finds out at the next renewal. Resolves to
   * whether it was held.
   * @throws UnavailableError, ClosedError, WrongTypeError (data of another kind stays untouched)
   */
  forceRelease(): Promise<boolean>
}

/** A lock that counts how many times its holder has entered. */
export interface CountingLock<L extends Lease = Lease> extends ExclusiveLock<L> {
  /**
   * The hold count of `owner` (by default the current holder), or 0 if not held.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  holdCount(owner?: string): Promise<number>
}

/**
 * The re-entrant lock: a hash owner → hold count, on the same key as Redisson's `RLock`. Nested use of the
 * same lock inside `using` or `lease.run` enters it once more.
 */
export type Lock = CountingLock

/** How a lock behaves. */
export interface LockOptions extends NestingOptions {
  /**
   * False: nested use throws `SelfHeldError` instead of entering (Redisson's `getNonReentrantLock`).
   * @defaultValue true
   */
  readonly reentrant?: boolean | undefined
}

/**
 * The fair lock, on the same keys as Redisson's `RFairLock`. Waiters of all processes queue in the store and
 * acquire in arrival order. A waiter that gives up leaves the queue. A dead waiter keeps its position for its
 * `waitTime` (or else `fairLockWaitTimeout`); the next attempt then removes it.
 */
export type FairLock = CountingLock

/** How a fair lock behaves. */
export interface FairLockOptions extends NestingOptions {
  /**
   * False: nested use throws `SelfHeldError` instead of entering (Redisson's `getNonReentrantFairLock`).
   * @defaultValue true
   */
  readonly reentrant?: boolean | undefined
}

/**
 * The re-entrant lock without pub/sub, on the same key as Redisson's spin lock: waiters retry with backoff.
 * Suits large numbers of locks that are held for milliseconds.
 */
export type SpinLock = CountingLock

/** How a spin lock waits. */
export interface SpinLockOptions extends NestingOptions {
  /**
   * The pauses between attempts.
   * @defaultValue `exponentialBackoff()`: from 1 ms, doubling with jitter, to 128 ms
   */
  readonly backoff?: BackoffPolicy | undefined
}

/**
 * The plain lock: one string key, `SET key token NX PX` and compare-and-delete, as in Redis' own
 * documentation; interoperable with other libraries that do the same. It does not re-enter.
 */
export type Mutex = ExclusiveLock

/**
 * Many readers or one writer, on the same keys as Redisson's `RReadWriteLock`. Both sides re-enter inside
 * `using` and `lease.run`. A read inside the caller's own write is granted and may outlive the write
 * (downgrade). A write inside a read throws `UpgradeError` at once, unless a write encloses both.
 */
export interface ReadWriteLock {
  /** The name, as it was given. */
  readonly name: string
  /**
   * The shared lock. Even a lease with a `leaseTime` is confirmed with the server every third of
   * `lockWatchdogTimeout`, since another reader's renewal may shorten the TTL for all.
   */
  readonly read: CountingLock
  /** The exclusive lock: one writer and no readers. */
  readonly write: CountingLock
}
