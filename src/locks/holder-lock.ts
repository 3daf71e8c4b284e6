import { acquire, type Acquisition } from '../lease/acquire/acquire.js'
import type { BackoffPolicy } from '../lease/targets/backoff.js'
import { Busy } from '../lease/waiting/lock-call.js'
import type { HeldLease, Lease } from '../lease/hold/lease.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { forceRelease, look } from '../lease/acquire/holders.js'
import type { Member } from '../lease/groups/member.js'
import { insideOf, outsideOf } from '../lease/acquire/nesting.js'
import { partOf } from '../lease/groups/part-of.js'
import { typeOf, type Target } from '../lease/targets/target.js'
import { describe } from '../options/option-checks.js'
import {
  resolveAcquireOptions,
  waitTimeOf,
  type AcquireOptions,
  type Nesting,
  type ResolvedHoldfastOptions,
} from '../options/options.js'
import { explainUnbound, lostObject } from '../unbound.js'
import { holderOf, type Holder } from './holder.js'
import { UsableLock } from './usable-lock.js'

/** What a callback under a lock gets, and what may come back. */
export type UnderLease<T, L extends Lease = Lease> = (lease: L) => T | PromiseLike<T>

/** What `tryUsing` answers. */
export type TryUsingResult<T> = Acquired<T> | NotAcquired

/** The callback ran. */
export interface Acquired<T> {
  /** The lock was ours. */
  readonly acquired: true
  /** What the callback returned. */
  readonly value: T
}

/** Somebody else had the lock; the callback did not run. */
export interface NotAcquired {
  /** The lock was busy. */
  readonly acquired: false
}

/** Acquiring and looking, the same for every lock with one holder at a time. */
export interface ExclusiveLock<L extends Lease = Lease> {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Waits for the lock, by default until `signal` aborts.
   * @throws WaitTimeoutError when `waitTime` is over, UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  acquire(options?: AcquireOptions): Promise<L>
  /**
   * Tries once, or for `waitTime`. Null: somebody else has it. Trouble and abort reject.
   * @throws UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  tryAcquire(options?: AcquireOptions): Promise<L | null>
  /**
   * Acquires, runs the callback, releases. If the lease is lost meanwhile, `lease.signal` aborts and this still
   * waits for the callback; its error always wins.
   * @throws what the callback throws; LeaseLostError with the callback's `value` if the lease was lost; what `acquire` throws
   */
  using<T>(callback: UnderLease<T, L>): Promise<T>
  /** Acquires with these options, runs the callback, releases. */
  using<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<T>
  /** `using` if the lock can be had at once, or within `waitTime`. @throws as `using`, but not when busy */
  tryUsing<T>(callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  /** Tries to acquire with these options, and runs the callback if it has the lock. */
  tryUsing<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  /** Whether anybody holds the lock. Asks the primary. @throws UnavailableError, WrongTypeError, ClosedError */
  isLocked(): Promise<boolean>
  /** Whether this owner (`lease.owner`) holds the lock. @throws UnavailableError, WrongTypeError, ClosedError */
  isHeldBy(owner: string): Promise<boolean>
  /** Who holds the lock, or this side of a read/write lock; of several readers the first. Undefined: nobody. @throws UnavailableError, WrongTypeError, ClosedError */
  holder(): Promise<Holder | undefined>
  /** Milliseconds until the server would free the lock; 0: it is free, `Infinity`: its key has no TTL. @throws UnavailableError, WrongTypeError, ClosedError */
  remainingTime(): Promise<number>
  /**
   * Takes the lock away from whoever holds it now; they are told at their next renewal. For operators.
   * Resolves to whether there was somebody. @throws UnavailableError, ClosedError, WrongTypeError (data of another kind stays untouched)
   */
  forceRelease(): Promise<boolean>
}

/** Looks of locks that count how often their holder has entered. */
export interface CountingLock<L extends Lease = Lease> extends ExclusiveLock<L> {
  /** How often this owner, or without one whoever holds the lock, has entered; 0: it is free. @throws UnavailableError, WrongTypeError, ClosedError */
  holdCount(owner?: string): Promise<number>
}

/** How a lock is entered by those who hold it. */
export interface Reentry {
  readonly reentrant: boolean
  /** @defaultValue that of the `Holdfast` */
  readonly nesting?: Nesting | undefined
}

/** What makes a lock object what it is. */
export interface LockNature<L extends Lease> extends Reentry {
  readonly target: Target
  readonly backoff?: BackoffPolicy | undefined
  /** What holds for calls that do not say it. @defaultValue the settings of the `Holdfast` */
  readonly defaults?: ResolvedHoldfastOptions | undefined
  /** The lease as the callers of this object get it. */
  readonly present: (lease: HeldLease) => L
}

/** The lock objects behind the interfaces. Cheap: no I/O and no registration until used. */
export class LeaseLock<L extends Lease> extends UsableLock<L, HeldLease> implements CountingLock<L> {
  readonly #runtime: LockRuntime
  readonly #nature: LockNature<L>
  readonly #target: Target
  readonly #nesting: Nesting

  static {
    explainUnbound(this, 'lock', { except: 'acquire' })
  }

  constructor(runtime: LockRuntime, nature: LockNature<L>) {
    super()
    this.#runtime = runtime
    this.#nesting = nature.nesting ?? runtime.settings.nesting
    this.#nature = nature
    this.#target = nature.target
  }

  override get name(): string {
    return this.#target.title
  }

  /** This lock as one of several that are taken as one. */
  get enrolment(): Member {
    const runtime = this.#runtime
    const { target, reentrant, backoff } = this.#nature
    const nesting = this.#nesting
    return {
      runtime,
      target,
      reentrant,
      key: undefined,
      // One that does not re-enter has to be asked by itself, since it may refuse.
      get joins() {
        return target.type === 'lock' && (reentrant || runtime.scope.find(target) === undefined)
      },
      enclosed: () => insideOf(runtime, { target, nesting }) !== undefined,
      outside: () => outsideOf(runtime, { target, nesting }),
      within: (lease) => partOf(lease, runtime, target),
      acquire: async (options, part) => {
        const from = runtime.scope.current
        const wanted = { target, nesting, options, reentrant, backoff, part, from }
        return acquire<HeldLease | Busy>(runtime, wanted, identity)
      },
    }
  }

  // The way of a free lock: each call that is spared here is one less in every acquire.
  acquire(options?: AcquireOptions): Promise<L> {
    if (!(#runtime in Object(this))) return Promise.reject(lostObject('lock', 'acquire'))
    const waitMs = waitTimeOf(options, this.#runtime.settings)
    try {
      return acquire(this.#runtime, this.#bare(options, false), (result) =>
        this.#nature.present(this.granted(result, waitMs)),
      )
    } catch (error) {
      return Promise.resolve().then(() => {
        throw error
      })
    }
  }

  async tryAcquire(options?: AcquireOptions): Promise<L | null> {
    return acquire(this.#runtime, this.#bare(options, true), (result) =>
      result instanceof Busy ? null : this.#nature.present(result),
    )
  }

  async isLocked(): Promise<boolean> {
    return (await look(this.#runtime, this.#target)) !== undefined
  }

  async isHeldBy(owner: string): Promise<boolean> {
    return (await this.holdCount(ownerArgument(owner))) > 0
  }

  async holdCount(owner?: string): Promise<number> {
    if (owner !== undefined) ownerArgument(owner)
    const seen = await look(this.#runtime, this.#target)
    if (seen === undefined) return 0
    return owner === undefined ? Math.max(...seen.holders.values()) : (seen.holders.get(owner) ?? 0)
  }

  async holder(): Promise<Holder | undefined> {
    return holderOf(this.#runtime, this.#target)
  }

  async remainingTime(): Promise<number> {
    const seen = await look(this.#runtime, this.#target)
    if (seen === undefined) return 0
    return seen.ttlMs < 0 ? Infinity : seen.ttlMs
  }

  forceRelease(): Promise<boolean> {
    return forceRelease(this.#runtime, this.#target)
  }

  protected override get runtime(): LockRuntime {
    return this.#runtime
  }

  protected override take(options: AcquireOptions | undefined, trying: boolean): Promise<HeldLease | Busy> {
    return acquire(this.#runtime, this.#wanted(options, trying), identity)
  }

  protected override present(lease: HeldLease): L {
    return this.#nature.present(lease)
  }

  /** What a call that gives the lease to its caller asks for. */
  #bare(options: AcquireOptions | undefined, trying: boolean): Acquisition {
    const wanted = this.#wanted(options, trying)
    // Whoever reads lets the reads of its own tree in, however long writers wait.
    return typeOf(this.#target).reading === true
      ? { ...wanted, read: this.#runtime.scope.noteRead(this.#target) }
      : wanted
  }

  #wanted(options: AcquireOptions | undefined, trying: boolean): Acquisition {
    const { settings, scope } = this.#runtime
    const { reentrant, backoff, defaults = settings } = this.#nature
    return {
      target: this.#target,
      nesting: this.#nesting,
      options: resolveAcquireOptions(options, defaults, trying),
      reentrant,
      backoff,
      from: scope.current,
    }
  }
}

/** A lock object whose leases have nothing special. */
export class HolderLock extends LeaseLock<Lease> {
  /** A boolean says whether it re-enters, and nothing else. */
  constructor(runtime: LockRuntime, target: Target, reentry: Reentry | boolean) {
    const { reentrant, nesting } = typeof reentry === 'boolean' ? { reentrant: reentry } : reentry
    super(runtime, { target, reentrant, nesting, present: plain })
  }
}

function plain(lease: HeldLease): Lease {
  return lease
}

/** Checks an owner. @throws TypeError */
export function ownerArgument(owner: unknown): string {
  if (typeof owner === 'string' && owner !== '') return owner
  throw new TypeError(`owner must be a non-empty string, but is ${describe(owner)}`)
}

function identity(result: HeldLease | Busy): HeldLease | Busy {
  return result
}
