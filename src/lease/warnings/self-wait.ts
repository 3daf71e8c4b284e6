import { diagnose, warn } from '../../diagnostics.js'
import type { Call } from '../commands/call.js'
import type { LockCall, LockGroup } from '../waiting/lock-call.js'
import { HeldLease } from '../hold/lease.js'
import { leasesOn } from '../hold/scope.js'
import { UNNOTED } from '../commands/call-sites.js'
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
export function suspectSelfWaits(runtime: LockRuntime, calls: readonly LockCall[]): void {
  const looked = new Set<string>()
  for (const call of calls) {
    if (!call.takeSelfWaitCheck(runtime.settings.lockWatchdogTimeout)) continue
    // Check only the first waiter for each lock, because scanning all holds is slow.
    const { what, target } = call
    const key = `${what} ${target.name}`
    if (!looked.has(key)) suspect(runtime, call)
    looked.add(key)
  }
}

function suspect(runtime: LockRuntime, call: LockCall): void {
  const holder =
    typeOf(call.target).shared === undefined ? bareHolder(runtime, call) : permitHolder(runtime, call)
  if (holder === undefined) return
  tellSelfWait(call, holder)
}

/** Warns that a call waits for something this process holds, in a running callback or through `acquire()`. */
export function tellSelfWait(call: Call, holder: Pick<HeldLease, 'running' | 'origin'>): void {
  call.explain()
  const { title, what } = call
  const how = holder.running ? 'taken' : 'by acquire()'
  const message =
    `Waiting for ${what} '${title}' at ${String(call.site ?? UNNOTED)}, which this process has itself, ${how} at ${String(holder.origin)}. ` +
    `If one is called from the other, ${REMEDY[what === 'semaphore' ? what : 'lock']}`
  diagnose(title, 'self-wait', message)
  warn('HOLDFAST_SELF_WAIT', message, title)
}

/**
 * Finds a lease from `acquire()` on any lock that the call wants. Leases with a running callback are skipped,
 * because the scope already covers them.
 */
function bareHolder(runtime: LockRuntime, { target, group: parts }: LockCall): HeldLease | undefined {
  for (const part of parts?.locks ?? [{ runtime, target }])
    for (const lease of leasesOf(part)) if (isBare(lease)) return lease
  return undefined
}

function isBare(lease: HeldLease): boolean {
  return lease.origin !== undefined && !lease.running
}

/** The leases of this process that block a call for this lock. */
function leasesOf({ runtime, target }: LockGroup['locks'][number]): readonly HeldLease[] {
  return runtime.watchdog
    .holds()
    .filter((hold) => sameLock(hold.target, target) && !readTogether(hold.target, target))
    .flatMap(({ leases }) => leases.filter((lease) => lease instanceof HeldLease))
}

/** Readers do not wait for readers. */
function readTogether(held: Target, wanted: Target): boolean {
  return typeOf(wanted).reading === true && held.type === wanted.type
}

/**
 * Finds an outer lease of the same semaphore. Failing that, finds a lease from `acquire()`, if such leases
 * hold so many permits that the rest cannot satisfy the call.
 */
function permitHolder(
  runtime: LockRuntime,
  { target, callerPath: from, permitCount, permits }: LockCall,
): HeldLease | undefined {
  for (const step of leasesOn(from?.entered))
    if (step.lease?.live === true && sameLock(step.target, target)) return step.lease
  const bare = leasesOf({ runtime, target }).filter(isBare)
  const total = permitCount?.total ?? target.total ?? Infinity
  const held = bare.reduce((sum, { hold }) => sum + hold.owner.split(',').length, 0)
  return total - held < permits ? bare[0] : undefined
}
