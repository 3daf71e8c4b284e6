import type { Nesting } from '../../options/options.js'
import type { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import type { LiveStep } from '../hold/scope.js'
import { typeOf, type Target } from '../targets/target.js'

/** The properties of a lock that govern nested calls. */
export interface Nestable {
  readonly target: Target
  /** Undefined for objects whose nested calls neither re-enter nor count as waiting for their outer lease. */
  readonly nesting?: Nesting | undefined
}

/** The outer lease that the running code re-enters implicitly, without `within`. */
export function insideOf(runtime: LockRuntime, lock: Nestable): LiveStep | undefined {
  const step = runtime.scope.find(lock.target)
  return step !== undefined && lets(lock, step) ? step : undefined
}

/** The outer lease that the running code may not re-enter without `within`, and so has to wait for. */
export function outsideOf(runtime: LockRuntime, lock: Nestable): LiveStep | undefined {
  if (lock.nesting !== 'within') return undefined
  const step = runtime.scope.find(lock.target)
  return step === undefined || lets(lock, step) || readBeside(lock.target, step.lease) ? undefined : step
}

/** Whether the target and the lease are both reads, which do not block each other. */
export function readBeside(target: Target, lease: HeldLease): boolean {
  return typeOf(target).reading === true && typeOf(lease.hold.target).reading === true
}

function lets({ nesting }: Nestable, { entry }: LiveStep): boolean {
  return nesting !== 'within' || entry?.open === true
}
