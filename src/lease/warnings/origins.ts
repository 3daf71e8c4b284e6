import { HeldLease } from '../hold/lease.js'
import { UNNOTED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'

/** Every `Holdfast` of this process, by the id that its owners begin with. */
const runtimes = new Map<string, WeakRef<LockRuntime>>()
const forgotten = new FinalizationRegistry<string>((id) => runtimes.delete(id))

/** Registers a `Holdfast`, so that `originOf` can find its owners. */
export function enrol(runtime: LockRuntime): void {
  runtimes.set(runtime.clientId, new WeakRef(runtime))
  forgotten.register(runtime, runtime.clientId)
}

/** The call site at which this process acquired a lock as `owner`, if it did. */
export function originOf(owner: string): string | undefined {
  const runtime = runtimes.get(owner.slice(0, owner.indexOf(':')))?.deref()
  const hold = runtime?.watchdog.holds().find((held) => held.owner === owner)
  if (hold === undefined) return undefined
  const origins = hold.leases.flatMap((lease) => (lease instanceof HeldLease ? (lease.origin ?? []) : []))
  return String(origins[0] ?? UNNOTED)
}
