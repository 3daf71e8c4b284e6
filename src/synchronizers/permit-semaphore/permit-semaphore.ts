import { reportIfUnannounced } from '../../lease/commands/call-events.js'
import type { Delivery } from '../../engine/engine.js'
import type { Operation, PermitsCountReply, ReplyOf } from '../../engine/operations.js'
import { NotHeldError } from '../../errors.js'
import { acquire } from '../../lease/acquire/acquire.js'
import { Busy } from '../../lease/waiting/lock-call.js'
import { checkExtendMs, type HeldLease } from '../../lease/hold/lease.js'
import { newPermitIds } from '../../lease/targets/lock-type-table.js'
import { HeldPermitLease, type PermitLease } from '../../lease/hold/lease-subtypes.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import { typeOf, type Target } from '../../lease/targets/target.js'
import type { TryUsingResult, UnderLease } from '../../locks/lock.js'
import { checkInteger } from '../../options/option-checks.js'
import { resolveAcquireOptions, type AcquireOptions } from '../../options/options.js'
import { deleteCounter } from '../permit-counter.js'
import { releaseCommand } from '../semaphore/held-permits.js'
import {
  checkPermitArguments,
  checkPermitId,
  checkPermitIds,
  type LeasedPermitArguments,
  type PermitOptions,
} from './permit-arguments.js'
import { LocalPermitLeases } from './local-permit-leases.js'
import { takePermits } from './take-permits.js'
import { queryTarget, requestChange, type RequestTarget } from '../../lease/commands/request.js'
import { TooFewPermits, BaseSemaphore } from '../base-semaphore.js'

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
export class PermitSemaphoreImpl
  extends BaseSemaphore<HeldPermitLease, AcquireOptions>
  implements PermitSemaphore
{
  readonly #runtime: LockRuntime
  readonly #target: Target
  readonly #subject: RequestTarget

  constructor(runtime: LockRuntime, target: Target) {
    super(runtime.settings)
    const { name, displayName } = target
    this.#runtime = runtime
    this.#target = target
    this.#subject = { noun: 'Semaphore', name, displayName, expected: typeOf(target).expectedData }
    this.release = this.release.bind(this)
  }

  get name(): string {
    return this.#target.displayName
  }

  async release(id: string): Promise<void> {
    await this.#releaseAllOrThrow([checkPermitId(id)])
  }

  async releaseAll(ids: readonly string[]): Promise<void> {
    await this.#releaseAllOrThrow(checkPermitIds(ids))
  }

  async tryRelease(ids: readonly string[]): Promise<number> {
    return (await this.#sendRelease(checkPermitIds(ids), false)).number
  }

  async updateLeaseTime(id: string, ms: number): Promise<boolean> {
    const leaseMs = checkExtendMs(ms)
    const permit = checkPermitId(id)
    const holders = new LocalPermitLeases(this.#runtime, this.#target, [permit])
    holders.shorten(leaseMs)
    const { outcome } = await holders.serially(() =>
      this.#change({ op: 'permits.update', ...this.#newRequest(), id: permit, leaseMs }),
    )
    if (outcome === 'updated') holders.recordNewTtl(leaseMs)
    else holders.markLost()
    return outcome === 'updated'
  }

  async remainingTime(id: string): Promise<number> {
    const reply = await this.#query({ op: 'permits.rest', name: this.#target.name, id: checkPermitId(id) })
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
    const number = checkInteger(permits, 'permits', 0)
    const reply = await this.#change({ op: 'permits.try-set', ...this.#newRequest(), permits: number })
    return this.#reportIfUnpublished(reply).outcome !== 'exists'
  }

  async set(permits: number): Promise<void> {
    const number = checkInteger(permits, 'permits', 0)
    this.#reportIfUnpublished(
      await this.#change({ op: 'permits.set', ...this.#newRequest(), permits: number }),
    )
  }

  async add(permits: number): Promise<void> {
    if (permits === 0) throw new RangeError('permits must be a whole number other than 0, but is 0')
    const { total } = this.#target
    const number = checkInteger(permits, 'permits', Number.MIN_SAFE_INTEGER)
    const reply = await this.#change({ op: 'permits.add', ...this.#newRequest(), permits: number, total })
    const { outcome } = this.#reportIfUnpublished(reply)
    if (outcome === 'overflow')
      throw new RangeError(
        `permits must not bring semaphore '${this.name}' beyond ±${String(Number.MAX_SAFE_INTEGER)}, but is ${String(permits)}`,
      )
  }

  async delete(): Promise<boolean> {
    // Counting first purges the expired permits that dead processes left behind.
    await this.#count()
    return this.#reportIfUnpublished(await deleteCounter(this.#runtime, this.#subject)).outcome !== 'missing'
  }

  protected override describeShortage(permits: number): string {
    return `still has ${permits === 1 ? 'no permit' : `fewer than ${String(permits)} permits`} available`
  }

  protected override take(
    wanted: LeasedPermitArguments,
    trying: boolean,
  ): Promise<HeldPermitLease | TooFewPermits> {
    const { permits, options } = checkPermitArguments(wanted)
    const request = {
      target: this.#target,
      options: resolveAcquireOptions(options, this.#runtime.settings, trying),
      reentrant: false,
      owner: newPermitIds(permits),
      permits,
      customWait: takePermits,
      callerPath: this.#runtime.scope.current,
    }
    return acquire(this.#runtime, request, asPermitLease)
  }

  async #releaseAllOrThrow(ids: readonly string[]): Promise<void> {
    const { number, once } = await this.#sendRelease(ids, true)
    // If the command was resent, an earlier copy may have released the permits.
    if (number === 0 && once) throw new NotHeldError(this.name, notHeldMessage(ids, this.name))
  }

  async #sendRelease(
    ids: readonly string[],
    all: boolean,
  ): Promise<{ readonly number: number; readonly once: boolean }> {
    const holders = new LocalPermitLeases(this.#runtime, this.#target, ids)
    const deliveries: Delivery[] = []
    holders.markInDoubt()
    try {
      const reply = await queryTarget(this.#runtime, this.#subject, (delivery, terms) => {
        deliveries.push(delivery)
        const operation = { op: 'permits.give', name: this.#target.name, ids, all } as const
        return this.#runtime.commands.send(operation, delivery, terms)
      })
      const none = this.#reportIfUnpublished(reply).outcome === 'none'
      // If an all-or-none release of several permits was refused, some may still be held.
      if (!none || !all || ids.length === 1) holders.markLost()
      return { number: reply.outcome === 'none' ? 0 : reply.number, once: sentOnce(deliveries) }
    } finally {
      holders.recheck()
    }
  }

  #count(): Promise<Exclude<PermitsCountReply, { readonly outcome: 'foreign' }>> {
    return this.#query({ op: 'permits.count', name: this.#target.name })
  }

  #query<O extends PermitQuery>(
    operation: O,
  ): Promise<Exclude<ReplyOf<O>, { readonly outcome: 'foreign' | 'dead' }>> {
    return queryTarget(this.#runtime, this.#subject, (delivery, terms) =>
      this.#runtime.commands.send(operation, delivery, terms),
    )
  }

  /**
   * Applies a change at most once. Without a reply, cancels the request so that a late copy has no effect.
   */
  #change<C extends PermitChange>(
    operation: C,
  ): Promise<Exclude<ReplyOf<C>, { readonly outcome: 'foreign' | 'dead' }>> {
    const { request } = operation
    return requestChange(this.#runtime, this.#subject, {
      send: (delivery, terms) => this.#runtime.commands.send(operation, delivery, terms),
      undo: releaseCommand(this.#runtime, { subject: this.#subject, request, permits: 0 }),
    })
  }

  #newRequest(): { readonly name: string; readonly request: string } {
    return { name: this.#target.name, request: this.#runtime.newOwner() }
  }

  #reportIfUnpublished<R extends { readonly outcome: string }>(reply: R): R {
    reportIfUnannounced(this.name, 'what became free', reply.outcome)
    return reply
  }
}

type PermitQuery = Extract<Operation, { readonly op: 'permits.count' | 'permits.rest' }>
type PermitChange = Extract<
  Operation,
  { readonly op: 'permits.set' | 'permits.try-set' | 'permits.add' | 'permits.update' }
>

function asPermitLease(result: HeldLease | Busy): HeldPermitLease | TooFewPermits {
  if (result instanceof HeldPermitLease) return result
  if (result instanceof Busy) return new TooFewPermits()
  throw new TypeError('The lease is not one of permits')
}

function sentOnce(deliveries: readonly Delivery[]): boolean {
  const sent = deliveries.filter(({ sends }) => sends > 0)
  return sent.length === 1 && sent.every(({ once }) => once)
}

function notHeldMessage(ids: readonly string[], name: string): string {
  const [id = ''] = ids
  return ids.length === 1
    ? `Permit ${id} of semaphore '${name}' is not held: it was released, has expired, or never existed`
    : `At least one of ${String(ids.length)} permits of semaphore '${name}' is not held; none was released`
}
