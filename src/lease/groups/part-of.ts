import { GroupLease } from './group-lease.js'
import { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { sameLock, type Target } from '../targets/target.js'

/** Finds the lease of `target`, which is either `lease` itself or one of its parts. */
export function partOf(lease: object, runtime: LockRuntime, target: Target): HeldLease | undefined {
  const parts: readonly object[] = lease instanceof GroupLease ? lease.leasesNamed(target.name) : [lease]
  return parts.find(
    (part): part is HeldLease =>
      part instanceof HeldLease && part.isOf(runtime) && sameLock(part.hold.target, target),
  )
}
