import type { ObjectType } from '../diagnostics.js'
import type { BarePermits } from '../lease/hold/open-permits.js'
import type { Hold } from '../lease/hold/hold.js'
import { HeldLease } from '../lease/hold/lease.js'
import type { Call } from '../lease/commands/call.js'
import { UNNOTED } from '../lease/commands/call-sites.js'
import { typeOf } from '../lease/targets/target.js'
import type { Runtime } from '../lease/runtime.js'

/** Something that a `Holdfast` holds, or waits for. */
export interface OwnLock {
  /** The name, as it was given. */
  readonly name: string
  /** What it is. */
  readonly type: ObjectType
  /** Whether it is held, or waited for. */
  readonly state: 'held' | 'waiting'
  /** The owner in the store; undefined: it waits, or the object knows no owners. */
  readonly owner: string | undefined
  /** How often the owner has entered, or how many permits were taken; 0: it waits. */
  readonly holdCount: number
  /** How long that has been so, in milliseconds. */
  readonly duration: number
  /** The place in the program that asked for it, as in a stack trace. */
  readonly place: string
}

/** What one `Holdfast` holds and waits for, without I/O: first what is held. */
export function ownLocks(runtime: Runtime): readonly OwnLock[] {
  const nowMs = runtime.clock.now()
  return [
    ...runtime.watchdog.holds().map((hold) => ofHold(hold, nowMs)),
    ...[...runtime.openPermits.open()].map((grant) => ofGrant(grant, nowMs)),
    ...runtime.calls().flatMap((call) => (call.parent === undefined && !call.over ? [ofCall(call)] : [])),
  ]
}

function ofHold({ target, owner, shown, leases, grantedAtMs }: Hold, nowMs: number): OwnLock {
  const origins = leases.flatMap((lease) => (lease instanceof HeldLease ? [lease.origin] : []))
  return {
    name: target.title,
    type: typeOf(target).toldAs,
    state: 'held',
    owner: shown,
    // Permits are an owner each.
    holdCount: target.type === 'permits' ? owner.split(',').length : leases.length,
    duration: nowMs - grantedAtMs,
    place: String(origins[0] ?? UNNOTED),
  }
}

function ofGrant({ title, permits, grantedMs, origin }: BarePermits, nowMs: number): OwnLock {
  const duration = nowMs - grantedMs
  const place = String(origin)
  return {
    name: title,
    type: 'semaphore',
    state: 'held',
    owner: undefined,
    holdCount: permits,
    duration,
    place,
  }
}

function ofCall({ title, type, waitedMs, site }: Call): OwnLock {
  const place = String(site ?? UNNOTED)
  return { name: title, type, state: 'waiting', owner: undefined, holdCount: 0, duration: waitedMs, place }
}
