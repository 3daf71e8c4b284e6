import type { NestingOptions } from '../options/options.js'
import type { CountingLock } from './holder-lock.js'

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
