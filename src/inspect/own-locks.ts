import type { ObjectType } from '../diagnostics.ts'
import type { UnleasedPermits } from '../lease/hold/open-permits.ts'
import type { Hold } from '../lease/hold/hold.ts'
import { HeldLease } from '../lease/hold/lease.ts'
import type { Call } from '../lease/commands/call.ts'
import { SITE_NOT_CAPTURED } from '../lease/commands/call-sites.ts'
import { typeOf } from '../lease/targets/target.ts'
import type { Runtime } from '../lease/runtime.ts'

/** A lock, semaphore or latch that this `Holdfast` holds or waits for, as listed by `holdfast.held()`. */
export interface OwnLock {
  /** The name that was passed to the factory method, without any prefix. */
  readonly name: string
  /** The type of lock, semaphore or latch. */
  readonly type: ObjectType
  /** Whether the object is held or is being waited for. */
  readonly state: 'held' | 'waiting'
  /** The holder's owner id in the store. Undefined for a waiting call, and for a plain semaphore. */
  readonly owner: string | undefined
  /** The hold count, or the number of permits taken; 0 while waiting. */
  readonly holdCount: number
  /** How long the object has been held or waited for, in milliseconds. */
  readonly duration: number
  /**
   * The source location of the call that acquired the object or waits for it, formatted as in a stack trace.
   */
  readonly place: string
}

/** Lists the locks and permits that a `Holdfast` holds, followed by its waiting calls. It does no I/O. */
export function listOwnLocks(runtime: Runtime): readonly OwnLock[] {
  const nowMs = runtime.clock.now()
  return [
    ...runtime.watchdog.holds().map((hold) => describeHold(hold, nowMs)),
    ...[...runtime.openPermits.open()].map((grant) => describeGrant(grant, nowMs)),
    ...runtime
      .calls()
      .flatMap((call) => (call.parent === undefined && !call.ended ? [describeCall(call)] : [])),
  ]
}

function describeHold({ target, owner, displayOwner, leases, grantedAtMs }: Hold, nowMs: number): OwnLock {
  const callSites = leases.flatMap((lease) => (lease instanceof HeldLease ? [lease.origin] : []))
  return {
    name: target.displayName,
    type: typeOf(target).eventType,
    state: 'held',
    owner: displayOwner,
    // For permits, the owner is a comma-separated list of their ids.
    holdCount: target.type === 'permits' ? owner.split(',').length : leases.length,
    duration: nowMs - grantedAtMs,
    place: String(callSites[0] ?? SITE_NOT_CAPTURED),
  }
}

function describeGrant(
  { displayName, permits, grantedAtMs, origin }: UnleasedPermits,
  nowMs: number,
): OwnLock {
  const heldMs = nowMs - grantedAtMs
  const callSite = String(origin)
  return {
    name: displayName,
    type: 'semaphore',
    state: 'held',
    owner: undefined,
    holdCount: permits,
    duration: heldMs,
    place: callSite,
  }
}

function describeCall({ displayName, type, waitedMs, site }: Call): OwnLock {
  const callSite = String(site ?? SITE_NOT_CAPTURED)
  return {
    name: displayName,
    type,
    state: 'waiting',
    owner: undefined,
    holdCount: 0,
    duration: waitedMs,
    place: callSite,
  }
}
