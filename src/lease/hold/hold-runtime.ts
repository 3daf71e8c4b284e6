import type { ReleaseOutcome } from '../../diagnostics.ts'
import type { ProcessRef } from '../../util/process-ref.ts'
import type { CallRuntime } from '../commands/call-runtime.ts'
import type { Compensations } from './compensation.ts'
import type { OpenPermits } from './open-permits.ts'
import type { Hold } from './hold.ts'
import type { Watchdog } from './watchdog.ts'

/** The services of a `Holdfast` that are needed to hold and release a lock. */
export interface HoldRuntime extends CallRuntime {
  readonly watchdog: Watchdog
  readonly compensations: Compensations
  readonly openPermits: OpenPermits
  /**
   * Keeps the process alive while a lease's callback is running, or while this process is an elected leader.
   */
  readonly processRef: ProcessRef
  /**
   * Returns the waiting caller in this process that should receive the lock when `hold` is released. Returns
   * undefined if there is none, or if other processes should get the lock first. Implemented by
   * `nextCallerOf` in [hand-off.ts](../waiting/hand-off.ts).
   */
  nextCaller(hold: Hold): NextCaller | undefined
}

/**
 * A caller of this process that is waiting for a lock that is being released.
 * Implemented by `QueuedCaller` in [hand-off.ts](../waiting/hand-off.ts).
 */
export interface NextCaller {
  /**
   * Whether the waiting caller can reuse the current owner ID and expiry time, so that no command is needed.
   * `watched` says whether the watchdog renewed the lease that has just ended.
   */
  canTakeOver(hold: Hold, watched: boolean): boolean
  /** Passes the lock to the waiting caller under the same owner ID, without sending a command. */
  takeOver(hold: Hold): void
  /**
   * Makes the waiting caller send a command that replaces the hold's owner ID with its own. If that fails,
   * releases the lock normally. Never rejects.
   */
  replace(hold: Hold): Promise<ReleaseOutcome>
}
