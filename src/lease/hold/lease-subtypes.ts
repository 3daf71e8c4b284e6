import { setMaxListeners } from 'node:events'
import type { ReleaseOutcome } from '../../diagnostics.js'
import { NotHeldError } from '../../errors.js'
import { HeldLease, type Lease, type LeaseInit } from './lease.js'
import type { HoldRuntime } from './hold-runtime.js'
import { endHold } from './release.js'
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
   * Aborts whenever the term ends, before the lock is released. The reason gives the first cause:
   * - `NotHeldError`: the leader resigned, or the callback of `run` settled.
   * - `LeaseLostError`: the term was lost.
   * - `ClosedError`: `close()` has begun.
   */
  readonly signal: AbortSignal
  /** Aborts `signal` and releases the lock, so that another candidate can lead. Same as `release`. */
  resign(): Promise<ReleaseOutcome>
}

/** The lease of a leader. */
export class HeldTerm extends HeldFencedLease implements Term {
  readonly #resigned = new AbortController()
  #termSignal: AbortSignal | undefined

  /** A term keeps the process alive until it ends, because a leader may do nothing but wait for its signal. */
  constructor(runtime: HoldRuntime, init: LeaseInit) {
    const onEnd = (): void => {
      runtime.processRef.unref()
      init.onEnd?.()
    }
    super(runtime, { ...init, onEnd })
    runtime.processRef.ref()
  }

  override get signal(): AbortSignal {
    const lost = super.signal
    if (this.#termSignal === undefined) {
      this.#termSignal = AbortSignal.any([lost, this.#resigned.signal, this.location.runtime.closingSignal])
      // Any number of the leader's tasks may listen. That is no leak: the signal is discarded with the term.
      setMaxListeners(0, this.#termSignal)
    }
    return this.#termSignal
  }

  override readonly release = (): Promise<ReleaseOutcome> => this.releaseBy(endHold)

  /** Aborts the signal first, so that work tied to it stops before the next leader can start. */
  override releaseBy(end: typeof endHold): Promise<ReleaseOutcome> {
    if (!this.signal.aborted)
      this.#resigned.abort(
        new NotHeldError(this.lock, `The term of '${this.lock}' has ended: the leader resigned`),
      )
    return super.releaseBy(end)
  }

  resign(): Promise<ReleaseOutcome> {
    return this.release()
  }
}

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

/** Creates a lease of the class that matches the target's type. */
export function makeLease(runtime: HoldRuntime, init: LeaseInit): HeldLease {
  const type = typeOf(init.target)
  if (type.shared !== undefined) return new HeldPermitLease(runtime, init)
  if (init.target.type === 'leader') return new HeldTerm(runtime, init)
  return type.hasTokens === true ? new HeldFencedLease(runtime, init) : new HeldLease(runtime, init)
}
