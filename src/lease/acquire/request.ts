/** What a caller asks for, and how such a request competes for the lock when the fast path does not apply. */
import type { ResolvedAcquireOptions } from '../../options/options.ts'
import type { Call } from '../commands/call.ts'
import type { HeldLease } from '../hold/lease.ts'
import type { LeasePath, PathStep } from '../hold/scope.ts'
import type { BackoffPolicy } from '../targets/backoff.ts'
import type { Busy, LockCall } from '../waiting/lock-call.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import type { NestableLock } from './nesting.ts'
import { READ_STRATEGY, strategyFor, waitToRead } from './read-write.ts'
import { attemptOnce, waitInQueue, type AcquireStrategy } from './wait.ts'

/** Links the call for one member of a multi-lock or quorum lock to the call for the whole group. */
export interface SubCall {
  readonly parent: Call
  /** The owner ID that all member locks use for their first attempt. */
  readonly owner: string
  /**
   * Receives the function that undoes a failed attempt, so that the group's call can decide when to run it.
   * If this property is absent, the attempt is undone immediately.
   */
  readonly deferUndo?: (undo: () => void) => void
  /** Replaces the member's own strategy while it waits behind other callers. */
  readonly strategy?: AcquireStrategy<HeldLease> | undefined
}

/** The lock to acquire, the caller's options and the context of the call. */
export interface AcquireRequest extends NestableLock {
  readonly options: ResolvedAcquireOptions
  /** Whether a nested call may re-enter a lease of this lock. */
  readonly reentrant: boolean
  /**
   * The delays between attempts, for lock types whose waiters poll instead of receiving release
   * notifications.
   */
  readonly backoff?: BackoffPolicy | undefined
  /**
   * The owner ID for the first attempt. Permit semaphores set it, because their owner ID is the list of
   * permit IDs.
   */
  readonly owner?: string | undefined
  /** The number of permits to acquire, for a semaphore. */
  readonly permits?: number | undefined
  /**
   * A function that acquires or waits in place of the default logic. Semaphores set it. It is called even if
   * `waitTime` is 0.
   */
  readonly customWait?: ((runtime: LockRuntime, call: LockCall) => Promise<HeldLease | Busy>) | undefined
  /** Set if `customWait` must not wait for its turn in the lock's waitlist. */
  readonly ignoresWaitlist?: true
  /** Set if this call acquires one member of a multi-lock or quorum lock. */
  readonly subCall?: SubCall | undefined
  /**
   * Set if this call acquires one member of a multi-lock or quorum lock. Warnings about nested calls depend
   * on whether the lock's holder awaits the call. The parent call checks that instead of this one, because
   * only the parent's async stack trace reaches the holder.
   */
  readonly parentChecksNesting?: true
  /** The chain of leases that the calling code held in its async context when it made this call. */
  readonly callerPath: LeasePath | undefined
  /**
   * Set only for `acquire()` on a read lock. It is a placeholder in the caller's async context, and the lease
   * is stored in it once granted. Later calls from that context can then see that they already hold the read
   * lock.
   */
  readonly readStep?: PathStep | undefined
}

export function tryOrWait(
  runtime: LockRuntime,
  call: LockCall,
  request: AcquireRequest,
): Promise<HeldLease | Busy> {
  if (request.customWait !== undefined) return request.customWait(runtime, call)
  const strategy = request.subCall?.strategy ?? strategyFor(call.target)
  if (call.options.waitTimeMs === 0) return attemptOnce(runtime, call, strategy)
  return strategy === READ_STRATEGY ? waitToRead(runtime, call) : waitInQueue(runtime, call, strategy)
}
