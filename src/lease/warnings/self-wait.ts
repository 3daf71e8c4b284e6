import { diagnose, warn } from '../../diagnostics.js'
import type { Call } from '../commands/call.js'
import type { LockCall, LockGroup } from '../waiting/lock-call.js'
import { HeldLease } from '../hold/lease.js'
import { leasesOn } from '../hold/scope.js'
import { SITE_NOT_CAPTURED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { typeOf, sameLock, type Target } from '../targets/target.js'

const REMEDY_BY_KIND = {
  lock:
    'this is a deadlock: re-enter with lease.run(), using() or the within option. If two callers each hold a lock that the ' +
    'other needs, acquire locks in the same order everywhere, or together with multiLock()',
  semaphore: 'this may be a deadlock: acquire all the permits in one call, or release the earlier ones first',
} as const

/**
 * Warns once about each call that has waited `lockWatchdogTimeout` for something this process holds: a lock
 * from `acquire()`, or the permits of an outer lease. If the holder awaits that call, it is deadlocked.
 */
export function checkForSelfWaits(runtime: LockRuntime, calls: readonly LockCall[]): void {
  const checkedKeys = new Set<string>()
  for (const call of calls) {
    if (!call.takeSelfWaitCheck(runtime.settings.lockWatchdogTimeout)) continue
    // Check only the first waiter for each lock, because scanning all holds is slow.
    const { objectKind, target } = call
    const key = `${objectKind} ${target.name}`
    if (!checkedKeys.has(key)) checkCall(runtime, call)
    checkedKeys.add(key)
  }
}

function checkCall(runtime: LockRuntime, call: LockCall): void {
  const holder =
    typeOf(call.target).shared === undefined ? findManualLease(runtime, call) : findPermitLease(runtime, call)
  if (holder === undefined) return
  warnOfSelfWait(call, holder)
}

/** Warns that a call waits for something this process holds, in a running callback or through `acquire()`. */
export function warnOfSelfWait(call: Call, holder: Pick<HeldLease, 'running' | 'origin'>): void {
  call.markWarned()
  const { displayName, objectKind } = call
  const acquiredText = holder.running ? 'acquired' : 'taken by acquire()'
  const message =
    `Waiting for ${objectKind} '${displayName}' at ${String(call.site ?? SITE_NOT_CAPTURED)}, which this process already holds, ${acquiredText} at ${String(holder.origin)}. ` +
    `If the holder awaits this call, ${REMEDY_BY_KIND[objectKind === 'semaphore' ? objectKind : 'lock']}`
  diagnose(displayName, 'self-wait', message)
  warn('HOLDFAST_SELF_WAIT', message, displayName)
}

/**
 * Finds a lease from `acquire()` on any lock that the call wants. Leases with a running callback are skipped,
 * because waits inside a callback are detected through the async context.
 */
function findManualLease(runtime: LockRuntime, { target, group }: LockCall): HeldLease | undefined {
  for (const member of group?.locks ?? [{ runtime, target }])
    for (const lease of blockingLeases(member)) if (needsManualRelease(lease)) return lease
  return undefined
}

/**
 * Whether the lease came from `acquire()` and has no running callback, so that its holder must release it.
 */
function needsManualRelease(lease: HeldLease): boolean {
  return lease.origin !== undefined && !lease.running
}

/** Returns the leases of this process that block a call for this lock. */
function blockingLeases({ runtime, target }: LockGroup['locks'][number]): readonly HeldLease[] {
  return runtime.watchdog
    .holds()
    .filter((hold) => sameLock(hold.target, target) && !areBothReads(hold.target, target))
    .flatMap(({ leases }) => leases.filter((lease) => lease instanceof HeldLease))
}

/** Whether both targets are read locks, which do not block each other. */
function areBothReads(heldTarget: Target, requestedTarget: Target): boolean {
  return typeOf(requestedTarget).isReadLock === true && heldTarget.type === requestedTarget.type
}

/**
 * Finds a permit lease of this process that may be blocking the call. A lease of the same semaphore that
 * encloses the call is preferred. Otherwise a lease from `acquire()` is returned, if such leases together
 * leave too few permits for the call.
 */
function findPermitLease(
  runtime: LockRuntime,
  { target, callerPath, permitCount, permits }: LockCall,
): HeldLease | undefined {
  for (const step of leasesOn(callerPath?.entered))
    if (step.lease?.live === true && sameLock(step.target, target)) return step.lease
  const manualLeases = blockingLeases({ runtime, target }).filter(needsManualRelease)
  const total = permitCount?.total ?? target.total ?? Infinity
  const heldPermitCount = manualLeases.reduce((sum, { hold }) => sum + hold.owner.split(',').length, 0)
  return total - heldPermitCount < permits ? manualLeases[0] : undefined
}
