import { HeldFencedLease, type FencedLease } from '../lease/hold/lease-subtypes.js'
import type { HeldLease } from '../lease/hold/lease.js'
import { highestToken, raiseToken } from '../lease/acquire/holders.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import type { Target } from '../lease/targets/target.js'
import { checkInteger } from '../options/option-checks.js'
import type { Nesting } from '../options/options.js'
import { SingleLock } from './single-lock.js'
import type { CountingLock } from './lock.js'

/**
 * The re-entrant lock with fencing tokens, on the same keys as Redisson's `RFencedLock`. A lock cannot stop
 * an expired holder from writing; a store that rejects lower tokens can: see `RedisGuard` and `SqlGuard`.
 */
export interface FencedLock extends CountingLock<FencedLease> {
  /** The highest token issued so far, or 0. @throws UnavailableError, WrongTypeError, ClosedError */
  token(): Promise<number>
  /**
   * Makes all future tokens exceed `floor` (a store's `StaleTokenError.floor`), and resolves to the previous
   * highest token. Use it when the lock's server has lost its data: the counter restarts at 1, and the store
   * rejects every holder until it catches up. The counter is never lowered, so it is safe to call this on
   * every `StaleTokenError` and acquire again.
   * @throws UnavailableError, WrongTypeError, ClosedError; TypeError or RangeError for a floor outside
   * 1…2^53−2
   */
  raiseToken(floor: number): Promise<number>
}

/** Implements `FencedLock`. */
export class FencedLockImpl extends SingleLock<FencedLease> implements FencedLock {
  readonly #runtime: LockRuntime
  readonly #target: Target

  constructor(runtime: LockRuntime, target: Target, nesting?: Nesting) {
    super(runtime, { target, reentrant: true, nesting, toPublicLease: asFencedLease })
    this.#runtime = runtime
    this.#target = target
  }

  token(): Promise<number> {
    return highestToken(this.#runtime, this.#target)
  }

  async raiseToken(floor: number): Promise<number> {
    if (floor === Number.MAX_SAFE_INTEGER)
      throw new RangeError(`floor must leave room for a higher token, but is ${String(floor)}`)
    return raiseToken(this.#runtime, this.#target, checkInteger(floor, 'floor'))
  }
}

function asFencedLease(lease: HeldLease): FencedLease {
  if (lease instanceof HeldFencedLease) return lease
  throw new TypeError(`The lease of lock '${lease.lock}' has no token`)
}
