import { tellUnannounced } from '../../lease/commands/call-events.js'
import type { Delivery } from '../../engine/engine.js'
import type { Operation, PermitsCountReply, ReplyOf } from '../../engine/operations.js'
import { NotHeldError } from '../../errors.js'
import { acquire } from '../../lease/acquire/acquire.js'
import { Busy } from '../../lease/waiting/lock-call.js'
import { extendTime, type HeldLease } from '../../lease/hold/lease.js'
import { newPermits } from '../../lease/targets/lock-type-table.js'
import { HeldPermitLease, type PermitLease } from '../../lease/hold/lease-subtypes.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import { typeOf, type Target } from '../../lease/targets/target.js'
import type { TryUsingResult, UnderLease } from '../../locks/lock.js'
import { wholeNumber } from '../../options/option-checks.js'
import { resolveAcquireOptions, type AcquireOptions } from '../../options/options.js'
import { deleteNumber } from '../permit-counter.js'
import { returning } from '../semaphore/held-permits.js'
import { checked, permitId, permitIds, type LeasedPermits, type PermitOptions } from './permit-arguments.js'
import { PermitHolders } from './local-permit-leases.js'
import { takePermits } from './take-permits.js'
import { ask, change, type Subject } from '../../lease/commands/request.js'
import { TooFew, UsableSemaphore } from '../base-semaphore.js'

/** Options of a permit semaphore. */
export interface PermitSemaphoreOptions {
  /**
   * The total number of permits, if none is set yet. A different existing total stays (use `set`) and causes
   * a `HOLDFAST_PERMITS` process warning. With this option, requests above the total are rejected. 1…2^53−1.
   * @defaultValue none: call `trySet` first
   */
  readonly permits?: number | undefined
}

/** A callback that runs while permits are held. */
export type UnderPermitLease<T> = UnderLease<T, PermitLease>

/**
 * A semaphore whose permits each have an id and a lease, so those of a crashed process are reclaimed. On the
 * same keys as Redisson's `RPermitExpirableSemaphore`. The watchdog renews permits taken without `leaseTime`.
 * Not re-entrant: nested use takes another permit.
 */
export interface PermitSemaphore {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Waits for permits (default 1, at most 1 000), all or none, by default until `signal` aborts. With the
   * `permits` option, a request above the server's total, as changed by `set` or `add`, throws `RangeError`
   * rather than wait forever. A total of 0 means paused: requests within the option wait. Without the option,
   * oversized requests wait, since the total may still grow.
   * @throws RangeError; WaitTimeoutError when `waitTime` is over, NotInitialisedError, UnavailableError,
   * WrongTypeError, ClosedError, or the signal's reason
   */
  acquire(permits?: number, options?: PermitOptions): Promise<PermitLease>
  /** Waits for one permit, with these options. */
  acquire(options: PermitOptions): Promise<PermitLease>
  /**
   * Tries once, or for `waitTime`. Resolves to null if too few permits are available.
   * @throws RangeError as `acquire`; NotInitialisedError, UnavailableError, WrongTypeError, ClosedError, or
   * the signal's reason
   */
  tryAcquire(permits?: number, options?: PermitOptions): Promise<PermitLease | null>
  /** Tries to take one permit, with these options. */
  tryAcquire(options: PermitOptions): Promise<PermitLease | null>
  /**
   * Acquires, runs the callback, releases. If the lease is lost, `lease.signal` aborts, but the callback is
   * still awaited and its error takes precedence.
   * @throws what the callback throws; LeaseLostError with the callback's `value` if the lease was lost; what
   * `acquire` throws
   */
  using<T>(callback: UnderPermitLease<T>): Promise<T>
  /** Runs the callback under this many permits, or one with these options. */
  using<T>(first: number | PermitOptions, callback: UnderPermitLease<T>): Promise<T>
  /** Runs the callback under this many permits, with these options. */
  using<T>(permits: number, options: PermitOptions, callback: UnderPermitLease<T>): Promise<T>
  /**
   * Like `using`, but tries only once, or for `waitTime`.
   * @throws as `using`, but not when too few are available
   */
  tryUsing<T>(callback: UnderPermitLease<T>): Promise<TryUsingResult<T>>
  /** Tries for this many permits, or one with these options; runs the callback on success. */
  tryUsing<T>(first: number | PermitOptions, callback: UnderPermitLease<T>): Promise<TryUsingResult<T>>
  /** Tries for this many permits with these options; runs the callback on success. */
  tryUsing<T>(
    permits: number,
    options: PermitOptions,
    callback: UnderPermitLease<T>,
  ): Promise<TryUsingResult<T>>
  /**
   * Releases a permit by id, e.g. one taken by another process or handed over. Its holder's lease is lost
   * (`stolen`), immediately if in this `Holdfast`. **A lease elsewhere finds out only at its next renewal**,
   * or at its end if it has a `leaseTime`; until then it appears held while another caller may have the
   * permit. If you have the lease, prefer its `release()`.
   * @throws NotHeldError if the permit is unknown, released or expired (nothing changes); UnavailableError,
   * WrongTypeError, ClosedError
   */
  release(id: string): Promise<void>
  /**
   * Releases up to 1,000 permits by id, all or none. Affected leases of this `Holdfast` are not `held` during
   * the call, and recover if nothing was released.
   * @throws NotHeldError if any permit is not held, and as `release`
   */
  releaseAll(ids: readonly string[]): Promise<void>
  /**
   * Releases whichever of up to 1,000 permits are held, affecting their leases as `release` does. Resolves to
   * how many, which may be too low after a dropped connection.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  tryRelease(ids: readonly string[]): Promise<number>
  /**
   * Sets a permit to expire `ms` from now, earlier or later than before; false if it is not held. Meant for
   * permits held elsewhere without a watchdog, or by Java: if you have the lease, use `extend`. **A lease
   * elsewhere does not learn of an earlier expiry**: it appears held until its own deadline, and its
   * watchdog, if any, keeps renewing. A lease of this `Holdfast` ends with its earliest permit, and renewal
   * stops unless it has several permits and `ms` ≥ `lockWatchdogTimeout`. After `outcome: 'unknown'` the
   * change may have been applied.
   * @throws UnavailableError, WrongTypeError, ClosedError; RangeError for `ms` outside 1…2^53−1
   */
  updateLeaseTime(id: string, ms: number): Promise<boolean>
  /**
   * Milliseconds until a permit expires: 0 if not held, `Infinity` if it never does.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  remainingTime(id: string): Promise<number>
  /**
   * How many permits are free, counting expired ones; negative if the total was lowered below the number
   * held.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  available(): Promise<number>
  /** How many unexpired permits are held. @throws UnavailableError, WrongTypeError, ClosedError */
  acquired(): Promise<number>
  /**
   * The total number of permits; if unset, the `permits` option or 0.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  total(): Promise<number>
  /**
   * Sets the total (0 or more) if it is unset; resolves to whether it did.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  trySet(permits: number): Promise<boolean>
  /**
   * Sets the total, which includes held permits; 0 stops new grants.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  set(permits: number): Promise<void>
  /**
   * Adds to the total; a negative number lowers it.
   * @throws UnavailableError, WrongTypeError, ClosedError; RangeError if the result exceeds ±(2^53−1)
   */
  add(permits: number): Promise<void>
  /**
   * Deletes the counter, so that an idle limit (e.g. per user) leaves no key; resolves to whether it existed.
   * Held permits stay held and are counted when the next `acquire` recreates it, so this is always safe if
   * all callers pass the `permits` option. Without it, and in Java, acquiring fails until a total is set.
   * On Redis it also removes up to 1,000 expired permits; any others stay until the semaphore is used again.
   * After `outcome: 'unknown'` it may be deleted: retry.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  delete(): Promise<boolean>
}

/** Implements `PermitSemaphore`. Cheap: no I/O and no registration until used. */
export class LeasedSemaphore
  extends UsableSemaphore<HeldPermitLease, AcquireOptions>
  implements PermitSemaphore
{
  readonly #runtime: LockRuntime
  readonly #target: Target
  readonly #subject: Subject

  constructor(runtime: LockRuntime, target: Target) {
    super(runtime.settings)
    const { name, title } = target
    this.#runtime = runtime
    this.#target = target
    this.#subject = { what: 'Semaphore', name, title, expected: typeOf(target).what }
    this.release = this.release.bind(this)
  }

  get name(): string {
    return this.#target.title
  }

  async release(id: string): Promise<void> {
    await this.#giveAll([permitId(id)])
  }

  async releaseAll(ids: readonly string[]): Promise<void> {
    await this.#giveAll(permitIds(ids))
  }

  async tryRelease(ids: readonly string[]): Promise<number> {
    return (await this.#give(permitIds(ids), false)).number
  }

  async updateLeaseTime(id: string, ms: number): Promise<boolean> {
    const leaseMs = extendTime(ms)
    const permit = permitId(id)
    const holders = new PermitHolders(this.#runtime, this.#target, [permit])
    holders.shorten(leaseMs)
    const { outcome } = await holders.inTurn(() =>
      this.#change({ op: 'permits.update', ...this.#noted(), id: permit, leaseMs }),
    )
    if (outcome === 'updated') holders.updated(leaseMs)
    else holders.lose()
    return outcome === 'updated'
  }

  async remainingTime(id: string): Promise<number> {
    const reply = await this.#ask({ op: 'permits.rest', name: this.#target.name, id: permitId(id) })
    return reply.outcome === 'held' ? reply.ttlMs : 0
  }

  async available(): Promise<number> {
    const reply = await this.#count()
    if (reply.outcome === 'counted') return reply.available
    const { total } = this.#target
    return total === undefined ? 0 : total - reply.acquired
  }

  async acquired(): Promise<number> {
    return (await this.#count()).acquired
  }

  async total(): Promise<number> {
    const reply = await this.#count()
    return reply.outcome === 'counted' ? reply.available + reply.acquired : (this.#target.total ?? 0)
  }

  async trySet(permits: number): Promise<boolean> {
    const number = wholeNumber(permits, 'permits', 0)
    const reply = await this.#change({ op: 'permits.try-set', ...this.#noted(), permits: number })
    return this.#told(reply).outcome !== 'exists'
  }

  async set(permits: number): Promise<void> {
    const number = wholeNumber(permits, 'permits', 0)
    this.#told(await this.#change({ op: 'permits.set', ...this.#noted(), permits: number }))
  }

  async add(permits: number): Promise<void> {
    if (permits === 0) throw new RangeError('permits must be a whole number other than 0, but is 0')
    const { total } = this.#target
    const number = wholeNumber(permits, 'permits', Number.MIN_SAFE_INTEGER)
    const reply = await this.#change({ op: 'permits.add', ...this.#noted(), permits: number, total })
    const { outcome } = this.#told(reply)
    if (outcome === 'overflow')
      throw new RangeError(
        `permits must not bring semaphore '${this.name}' beyond ±${String(Number.MAX_SAFE_INTEGER)}, but is ${String(permits)}`,
      )
  }

  async delete(): Promise<boolean> {
    // Counting first purges the expired permits that dead processes left behind.
    await this.#count()
    return this.#told(await deleteNumber(this.#runtime, this.#subject)).outcome !== 'missing'
  }

  protected override shortage(permits: number): string {
    return `still has ${permits === 1 ? 'no permit' : `fewer than ${String(permits)} permits`} available`
  }

  protected override take(wanted: LeasedPermits, trying: boolean): Promise<HeldPermitLease | TooFew> {
    const { permits, options } = checked(wanted)
    const request = {
      target: this.#target,
      options: resolveAcquireOptions(options, this.#runtime.settings, trying),
      reentrant: false,
      owner: newPermits(permits),
      permits,
      customWait: takePermits,
      callerPath: this.#runtime.scope.current,
    }
    return acquire(this.#runtime, request, presented)
  }

  async #giveAll(ids: readonly string[]): Promise<void> {
    const { number, once } = await this.#give(ids, true)
    // If the command was resent, an earlier copy may have released the permits.
    if (number === 0 && once) throw new NotHeldError(this.name, notOut(ids, this.name))
  }

  async #give(
    ids: readonly string[],
    all: boolean,
  ): Promise<{ readonly number: number; readonly once: boolean }> {
    const holders = new PermitHolders(this.#runtime, this.#target, ids)
    const deliveries: Delivery[] = []
    holders.doubt()
    try {
      const reply = await ask(this.#runtime, this.#subject, (delivery, terms) => {
        deliveries.push(delivery)
        const operation = { op: 'permits.give', name: this.#target.name, ids, all } as const
        return this.#runtime.commands.send(operation, delivery, terms)
      })
      const none = this.#told(reply).outcome === 'none'
      // If an all-or-none release of several permits was refused, some may still be held.
      if (!none || !all || ids.length === 1) holders.lose()
      return { number: reply.outcome === 'none' ? 0 : reply.number, once: sentOnce(deliveries) }
    } finally {
      holders.askAgain()
    }
  }

  #count(): Promise<Exclude<PermitsCountReply, { readonly outcome: 'foreign' }>> {
    return this.#ask({ op: 'permits.count', name: this.#target.name })
  }

  #ask<O extends Asking>(
    operation: O,
  ): Promise<Exclude<ReplyOf<O>, { readonly outcome: 'foreign' | 'dead' }>> {
    return ask(this.#runtime, this.#subject, (delivery, terms) =>
      this.#runtime.commands.send(operation, delivery, terms),
    )
  }

  /**
   * Applies a change at most once. Without a reply, cancels the request so that a late copy has no effect.
   */
  #change<C extends Change>(
    operation: C,
  ): Promise<Exclude<ReplyOf<C>, { readonly outcome: 'foreign' | 'dead' }>> {
    const { request } = operation
    return change(this.#runtime, this.#subject, {
      send: (delivery, terms) => this.#runtime.commands.send(operation, delivery, terms),
      undo: returning(this.#runtime, { subject: this.#subject, request, permits: 0 }),
    })
  }

  #noted(): { readonly name: string; readonly request: string } {
    return { name: this.#target.name, request: this.#runtime.newOwner() }
  }

  #told<R extends { readonly outcome: string }>(reply: R): R {
    tellUnannounced(this.name, 'what became free', reply.outcome)
    return reply
  }
}

type Asking = Extract<Operation, { readonly op: 'permits.count' | 'permits.rest' }>
type Change = Extract<
  Operation,
  { readonly op: 'permits.set' | 'permits.try-set' | 'permits.add' | 'permits.update' }
>

function presented(result: HeldLease | Busy): HeldPermitLease | TooFew {
  if (result instanceof HeldPermitLease) return result
  if (result instanceof Busy) return new TooFew()
  throw new TypeError('The lease is not one of permits')
}

function sentOnce(deliveries: readonly Delivery[]): boolean {
  const sent = deliveries.filter(({ sends }) => sends > 0)
  return sent.length === 1 && sent.every(({ once }) => once)
}

function notOut(ids: readonly string[], name: string): string {
  const [id = ''] = ids
  return ids.length === 1
    ? `Permit ${id} of semaphore '${name}' is not held: it was released, has expired, or never existed`
    : `At least one of ${String(ids.length)} permits of semaphore '${name}' is not held; none was released`
}
