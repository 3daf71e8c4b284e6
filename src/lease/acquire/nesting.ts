import type { Nesting } from '../../options/options.js'
import type { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import type { LiveStep } from '../hold/scope.js'
import { typeOf, type Target } from '../targets/target.js'

/** The properties of a lock that govern nested calls. */
export interface NestableLock {
  readonly target: Target
  /** Undefined for objects whose nested calls neither re-enter nor count as waiting for their outer lease. */
  readonly nesting?: Nesting | undefined
}

/** The outer lease that the running code re-enters implicitly, without `within`. */
export function findReenterableLease(runtime: LockRuntime, lock: NestableLock): LiveStep | undefined {
  const step = runtime.scope.find(lock.target)
  return step !== undefined && allowsImplicitReentry(lock, step) ? step : undefined
}

/** The outer lease that the running code may not re-enter without `within`, and so has to wait for. */
export function findBlockingLease(runtime: LockRuntime, lock: NestableLock): LiveStep | undefined {
  if (lock.nesting !== 'within') return undefined
  const step = runtime.scope.find(lock.target)
  return step === undefined || allowsImplicitReentry(lock, step) || areBothReads(lock.target, step.lease)
    ? undefined
    : step
}

/** Whether the target and the lease are both reads, which do not block each other. */
export function areBothReads(target: Target, lease: HeldLease): boolean {
  return typeOf(target).isReadLock === true && typeOf(lease.hold.target).isReadLock === true
}

function allowsImplicitReentry({ nesting }: NestableLock, { entry }: LiveStep): boolean {
  return nesting !== 'within' || entry?.reentrant === true
}
