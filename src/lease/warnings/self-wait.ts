import { diagnose, warn } from '../../diagnostics.js'
import type { Call } from '../commands/call.js'
import type { LockCall, Parts } from '../waiting/lock-call.js'
import { HeldLease } from '../hold/lease.js'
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
 * Tells, once, of calls that have waited for one watchdog time-out for what this process itself has: a lock that it took by
 * `acquire()`, or permits around the call. If both belong to one flow of the program, it waits for itself.
 */
export function suspectSelfWaits(runtime: LockRuntime, calls: readonly LockCall[]): void {
  const looked = new Set<string>()
  for (const call of calls) {
    if (!call.takeSelfWaitCheck(runtime.settings.lockWatchdogTimeout)) continue
    // Of a crowd that waits for one lock the first is enough: to go through all that is held takes time.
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

/** Tells that a call waits for what this process has taken there, in a callback that is `running` or by `acquire()`. */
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

/** A lease of the same lock, or of one of several, that a caller of `acquire()` has in its hands: work in a callback knows its scope. */
function bareHolder(runtime: LockRuntime, { target, parts }: LockCall): HeldLease | undefined {
  for (const part of parts?.locks ?? [{ runtime, target }])
    for (const lease of leasesOf(part)) if (isBare(lease)) return lease
  return undefined
}

function isBare(lease: HeldLease): boolean {
  return lease.origin !== undefined && !lease.running
}

/** Leases of this process that are in the way of one who wants this lock. */
function leasesOf({ runtime, target }: Parts['locks'][number]): readonly HeldLease[] {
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
 * A lease of permits that the call runs under. Or one taken by `acquire()`, if there are so many that what others may give
 * back is not enough.
 */
function permitHolder(
  runtime: LockRuntime,
  { target, from, permitCount, permits }: LockCall,
): HeldLease | undefined {
  for (let step = from?.entered; step !== undefined; step = step.before)
    if (step.lease?.live === true && sameLock(step.target, target)) return step.lease
  const bare = leasesOf({ runtime, target }).filter(isBare)
  const total = permitCount?.total ?? target.total ?? Infinity
  const held = bare.reduce((sum, { hold }) => sum + hold.owner.split(',').length, 0)
  return total - held < permits ? bare[0] : undefined
}
