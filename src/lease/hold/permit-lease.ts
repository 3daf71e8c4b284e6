import { HeldLease, type Lease } from './lease.js'

/** One or several permits of a semaphore, taken together: they are renewed, lost and released together. */
export interface PermitLease extends Lease {
  /** Identifies the permits in messages and events: the first id, followed by `+N` if there are N more. */
  readonly owner: string
  /**
   * The ids of the permits, 32 hex characters each. Another process can use them to manage or release the
   * permits.
   */
  readonly ids: readonly string[]
}

/** The lease of permits that users hold. */
export class HeldPermitLease extends HeldLease implements PermitLease {
  get ids(): readonly string[] {
    return this.hold.owner.split(',')
  }
}
