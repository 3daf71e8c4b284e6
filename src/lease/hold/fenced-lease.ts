import type { ReleaseOutcome } from '../../diagnostics.js'
import { HeldLease, type Lease, type LeaseTerms } from './lease.js'
import type { HoldRuntime } from './hold-runtime.js'
import { HeldPermitLease } from './permit-lease.js'
import { typeOf } from '../targets/target.js'

/**
 * A lease with a number that grows with every grant of its lock, so that a store can reject stale holders.
 */
export interface FencedLease extends Lease {
  /**
   * The fencing token: higher than that of every earlier holder, and still readable after the lease is lost.
   * Re-entering yields a higher token, which the outer leases share because they are the same holder. Read it
   * at the time of each write rather than caching it.
   */
  readonly token: number
}

/** The lease of a fenced lock that users hold. */
export class HeldFencedLease extends HeldLease implements FencedLease {
  get token(): number {
    return this.hold.token
  }

  override toJSON(): { readonly lock: string; readonly owner: string; readonly token: number } {
    return { ...super.toJSON(), token: this.token }
  }
}

/** The time for which a process leads: the lease of a fenced lock. */
export interface Term extends FencedLease {
  /**
   * Aborts when the term is lost, and at once when `close()` begins, with a `LeaseLostError` or `ClosedError`
   * as reason.
   */
  readonly signal: AbortSignal
  /** Ends the term, so that another candidate can lead, as `release` does. */
  resign(): Promise<ReleaseOutcome>
}

/** The lease of a leader. */
export class HeldTerm extends HeldFencedLease implements Term {
  #ends: AbortSignal | undefined

  override get signal(): AbortSignal {
    this.#ends ??= AbortSignal.any([super.signal, this.home.runtime.closingSignal])
    return this.#ends
  }

  resign(): Promise<ReleaseOutcome> {
    return this.release()
  }
}

/** Creates a lease of the class that matches the target's type. */
export function makeLease(runtime: HoldRuntime, terms: LeaseTerms): HeldLease {
  const type = typeOf(terms.target)
  if (type.shared !== undefined) return new HeldPermitLease(runtime, terms)
  if (terms.target.type === 'leader') return new HeldTerm(runtime, terms)
  return type.tokens === true ? new HeldFencedLease(runtime, terms) : new HeldLease(runtime, terms)
}
