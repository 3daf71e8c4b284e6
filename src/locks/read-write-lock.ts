import type { CountingLock } from './holder-lock.js'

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
