import type { BackoffPolicy } from '../lease/targets/backoff.js'
import type { NestingOptions } from '../options/options.js'
import type { CountingLock } from './holder-lock.js'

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
