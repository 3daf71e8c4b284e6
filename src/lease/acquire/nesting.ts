import type { Nesting } from '../../options/options.ts'
import type { HeldLease } from '../hold/lease.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import type { LiveStep } from '../hold/scope.ts'
import { typeOf, type Target } from '../targets/target.ts'

/** The properties of a lock that govern nested calls. */
export interface NestableLock {
  readonly target: Target
  /** The `nesting` option. Undefined for semaphores, whose nested calls never re-enter. */
  readonly nesting?: Nesting | undefined
}

/**
 * Returns the enclosing lease that the running code would re-enter implicitly, without the `within` option.
 */
export function findReenterableLease(runtime: LockRuntime, lock: NestableLock): LiveStep | undefined {
  const enclosingLease = runtime.scope.find(lock.target)
  return enclosingLease !== undefined && allowsImplicitReentry(lock, enclosingLease)
    ? enclosingLease
    : undefined
}

/**
 * Returns the lease on this lock that the calling code already holds but may not re-enter, if there is one.
 * With `nesting: 'within'`, a call that does not pass the `within` option has to wait for that lease to end.
 */
export function findBlockingLease(runtime: LockRuntime, lock: NestableLock): LiveStep | undefined {
  if (lock.nesting !== 'within') return undefined
  const { target } = lock
  const enclosingLease = runtime.scope.find(target)
  if (enclosingLease === undefined || allowsImplicitReentry(lock, enclosingLease)) return undefined
  // A read lease does not block a reader, but a write lease further out does.
  return runtime.scope.find(target, (lease) => !areBothReads(target, lease))
}

/** Whether the target and the lease are both reads, which do not block each other. */
export function areBothReads(target: Target, lease: HeldLease): boolean {
  return typeOf(target).isReadLock === true && typeOf(lease.hold.target).isReadLock === true
}

function allowsImplicitReentry({ nesting }: NestableLock, { entry }: LiveStep): boolean {
  return nesting !== 'within' || entry?.reentrant === true
}
