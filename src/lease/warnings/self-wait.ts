import { diagnose, warn } from '../../diagnostics.js'
import type { Call } from '../commands/call.js'
import type { LockCall, LockGroup } from '../waiting/lock-call.js'
import { HeldLease } from '../hold/lease.js'
import { leasesOn } from '../hold/scope.js'
import { SITE_NOT_CAPTURED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { typeOf, sameLock, type Target } from '../targets/target.js'

const REMEDY = {
  lock:
    'they wait for ever: use lease.run(), using(), or the option within. If each has what the other wants, take locks in the ' +
    'same order everywhere, or all at once by multiLock()',
  semaphore: 'they may wait for ever: take all that is needed at once, or give back before',
} as const

/**
 * Warns once about calls that have waited a watchdog time-out for something this process holds: a lock taken
 * by `acquire()`, or the permits of an outer lease. If holder and waiter belong to the same flow, that flow
 * is waiting for itself.
 */
export function checkForSelfWaits(runtime: LockRuntime, calls: readonly LockCall[]): void {
  const checked = new Set<string>()
  for (const call of calls) {
    if (!call.takeSelfWaitCheck(runtime.settings.lockWatchdogTimeout)) continue
    // Check only the first waiter for each lock, because scanning all holds is slow.
    const { objectKind: what, target } = call
    const key = `${what} ${target.name}`
    if (!checked.has(key)) checkCall(runtime, call)
    checked.add(key)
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
  const { displayName, objectKind: what } = call
  const how = holder.running ? 'taken' : 'by acquire()'
  const message =
    `Waiting for ${what} '${displayName}' at ${String(call.site ?? SITE_NOT_CAPTURED)}, which this process has itself, ${how} at ${String(holder.origin)}. ` +
    `If one is called from the other, ${REMEDY[what === 'semaphore' ? what : 'lock']}`
  diagnose(displayName, 'self-wait', message)
  warn('HOLDFAST_SELF_WAIT', message, displayName)
}

/**
 * Finds a lease from `acquire()` on any lock that the call wants. Leases with a running callback are skipped,
 * because the scope already covers them.
 */
function findManualLease(runtime: LockRuntime, { target, group: parts }: LockCall): HeldLease | undefined {
  for (const part of parts?.locks ?? [{ runtime, target }])
    for (const lease of blockingLeases(part)) if (isManual(lease)) return lease
  return undefined
}

function isManual(lease: HeldLease): boolean {
  return lease.origin !== undefined && !lease.running
}

/** The leases of this process that block a call for this lock. */
function blockingLeases({ runtime, target }: LockGroup['locks'][number]): readonly HeldLease[] {
  return runtime.watchdog
    .holds()
    .filter((hold) => sameLock(hold.target, target) && !areBothReads(hold.target, target))
    .flatMap(({ leases }) => leases.filter((lease) => lease instanceof HeldLease))
}

/** Readers do not wait for readers. */
function areBothReads(held: Target, requested: Target): boolean {
  return typeOf(requested).isReadLock === true && held.type === requested.type
}

/**
 * Finds an outer lease of the same semaphore. Failing that, finds a lease from `acquire()`, if such leases
 * hold so many permits that the rest cannot satisfy the call.
 */
function findPermitLease(
  runtime: LockRuntime,
  { target, callerPath: from, permitCount, permits }: LockCall,
): HeldLease | undefined {
  for (const step of leasesOn(from?.entered))
    if (step.lease?.live === true && sameLock(step.target, target)) return step.lease
  const manual = blockingLeases({ runtime, target }).filter(isManual)
  const total = permitCount?.total ?? target.total ?? Infinity
  const held = manual.reduce((sum, { hold }) => sum + hold.owner.split(',').length, 0)
  return total - held < permits ? manual[0] : undefined
}
