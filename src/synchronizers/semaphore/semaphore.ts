import { reportIfUnannounced } from '../../lease/commands/call-events.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import type { TryUsingResult } from '../../locks/lock.js'
import { rejectUnknownKeys, checkInteger } from '../../options/option-checks.js'
import { resolveWaitOptions, type WaitOptions } from '../../options/options.js'
import { releaseCommand, type HeldPermits, type SemaphoreGrant } from './held-permits.js'
import { acquirePermits } from './acquire-permits.js'
import { deleteCounter } from '../permit-counter.js'
import {
  queryTarget,
  requestChange,
  newRequest,
  type RequestIdentity,
  type Send,
  type RequestTarget,
} from '../../lease/commands/request.js'
import { resolveTtlMs, type TrySetOptions, type PermitArguments } from '../call-arguments.js'
import { BaseSemaphore, type TooFewPermits } from '../base-semaphore.js'

/** Options of a semaphore. */
export interface SemaphoreOptions {
  /**
   * The initial count if none is set, and the most this object takes in one call. An existing count stays
   * (use `add`); a higher one causes a `HOLDFAST_PERMITS` process warning. 1…2^53−1.
   * @defaultValue none: acquiring fails until `trySet` was called
   */
  readonly permits?: number | undefined
}

/** A callback that runs while permits are held. */
export type UnderPermits<T> = (grant: SemaphoreGrant) => T | PromiseLike<T>

/**
 * A permit counter shared by all processes, on the same key as Redisson's `RSemaphore`. It has no owners or
 * leases: **permits of a process that dies are lost** until added again. If that matters, use a permit
 * semaphore.
 *
 * Permit counts are integers from 1 to 2^53−1; other values throw `RangeError` or `TypeError` before any I/O.
 * So does a request above the `permits` option, which would wait forever. If `add` raises the total, pass the
 * highest total as `permits`, or omit the option, in which case oversized requests wait.
 *
 * A change that rejects with `outcome: 'unknown'` is undone in the background, except `trySet` and `delete`.
 */
export interface Semaphore {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Takes permits (one by default), all or none, and waits for them, by default until `signal` aborts.
   * @throws WaitTimeoutError when `waitTime` is over, NotInitialisedError, UnavailableError, WrongTypeError,
   * ClosedError, or the signal's reason
   */
  acquire(permits?: number, options?: WaitOptions): Promise<SemaphoreGrant>
  /** Waits for one permit, with these options. */
  acquire(options: WaitOptions): Promise<SemaphoreGrant>
  /**
   * Tries once, or for `waitTime`. Resolves to null if too few permits are free.
   * @throws NotInitialisedError, UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  tryAcquire(permits?: number, options?: WaitOptions): Promise<SemaphoreGrant | null>
  /** Tries to take one permit, with these options. */
  tryAcquire(options: WaitOptions): Promise<SemaphoreGrant | null>
  /**
   * Takes one permit, runs the callback, gives it back.
   * @throws what the callback throws, or what `acquire` throws
   */
  using<T>(callback: UnderPermits<T>): Promise<T>
  /** Runs the callback under this many permits, or one with these options. */
  using<T>(first: number | WaitOptions, callback: UnderPermits<T>): Promise<T>
  /** Runs the callback under this many permits, with these options. */
  using<T>(permits: number, options: WaitOptions, callback: UnderPermits<T>): Promise<T>
  /**
   * Like `using`, but tries only once, or for `waitTime`.
   * @throws as `using`, but not when there are too few
   */
  tryUsing<T>(callback: UnderPermits<T>): Promise<TryUsingResult<T>>
  /** Tries for this many permits, or one with these options; runs the callback on success. */
  tryUsing<T>(first: number | WaitOptions, callback: UnderPermits<T>): Promise<TryUsingResult<T>>
  /** Tries for this many permits with these options; runs the callback on success. */
  tryUsing<T>(permits: number, options: WaitOptions, callback: UnderPermits<T>): Promise<TryUsingResult<T>>
  /**
   * Releases permits regardless of who took them, e.g. Java or `drain`. For permits from `acquire`, use the
   * grant's `release()`. An unset semaphore starts at this count, unless it has the `permits` option: then
   * nothing changes.
   * @throws UnavailableError, WrongTypeError, ClosedError; RangeError above 2^53−1
   */
  release(permits?: number): Promise<void>
  /** Like `release`, but only if the count is set; resolves to whether it was. @throws as `release` */
  releaseIfExists(permits?: number): Promise<boolean>
  /**
   * Takes all permits that are free, and resolves to how many. The TTL stays.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  drain(): Promise<number>
  /**
   * How many permits are free; negative if `add` removed more than were free.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  available(): Promise<number>
  /**
   * Sets the count (0 or more) if it is unset; resolves to whether it did. After `outcome: 'unknown'`, retry:
   * the count may be set, and is not undone because others may rely on it. False also means a count exists.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  trySet(permits: number, options?: TrySetOptions): Promise<boolean>
  /**
   * Adds permits; a negative number removes them without waiting. Keeps the TTL.
   * @throws UnavailableError, WrongTypeError, ClosedError; RangeError beyond 2^53−1
   */
  add(permits: number): Promise<void>
  /**
   * Deletes the counter; resolves to whether it existed. With the `permits` option the next `acquire`
   * recreates it, **ignoring permits still held**: use it when idle, or to recover those of dead processes.
   * After `outcome: 'unknown'` it may be deleted: retry.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  delete(): Promise<boolean>
}

const SEMAPHORE_KEYS: ReadonlySet<string> = new Set<keyof SemaphoreOptions>(['permits'])

/** Implements `Semaphore`. Cheap: no I/O and no registration until used. */
export class SemaphoreImpl extends BaseSemaphore<HeldPermits, WaitOptions> implements Semaphore {
  readonly #runtime: LockRuntime
  readonly #subject: RequestTarget
  readonly #initial: number | undefined

  constructor(
    runtime: LockRuntime,
    target: { readonly name: string; readonly displayName: string },
    options: SemaphoreOptions,
  ) {
    super(runtime.settings)
    rejectUnknownKeys(options, SEMAPHORE_KEYS, 'semaphore options')
    this.#runtime = runtime
    this.#subject = { noun: 'Semaphore', ...target }
    this.#initial = options.permits === undefined ? undefined : checkInteger(options.permits, 'permits')
    this.release = this.release.bind(this)
  }

  get name(): string {
    return this.#subject.displayName
  }

  async release(permits = 1): Promise<void> {
    const count = checkInteger(permits, 'permits')
    // With the `permits` option, do not create a missing counter: the released count would become the total.
    await this.#add(count, this.#initial === undefined ? 0 : -1)
  }

  async releaseIfExists(permits = 1): Promise<boolean> {
    return this.#add(checkInteger(permits, 'permits'), -1)
  }

  async drain(): Promise<number> {
    const initial = this.#initial ?? 0
    const on = newRequest(this.#runtime, this.#subject)
    const { permits } = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'semaphore.drain', ...on, initial }, delivery, terms),
    )
    return permits
  }

  async available(): Promise<number> {
    const { commands } = this.#runtime
    const { name } = this.#subject
    const reply = await queryTarget(this.#runtime, this.#subject, (delivery, terms) =>
      commands.send({ op: 'semaphore.inspect', name }, delivery, terms),
    )
    return reply.outcome === 'counted' ? reply.count : (this.#initial ?? 0)
  }

  async trySet(permits: number, options?: TrySetOptions): Promise<boolean> {
    const count = checkInteger(permits, 'permits', 0)
    const ttlMs = resolveTtlMs('trySet', options)
    const on = newRequest(this.#runtime, this.#subject)
    const { outcome } = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'semaphore.set', ...on, permits: count, ttlMs }, delivery, terms),
    )
    this.#reportIfUnpublished(outcome)
    return outcome !== 'kept'
  }

  async add(permits: number): Promise<void> {
    if (permits === 0) throw new RangeError('permits must be a whole number other than 0, but is 0')
    const change = checkInteger(permits, 'permits', Number.MIN_SAFE_INTEGER)
    await this.#add(change, this.#initial ?? 0)
  }

  async delete(): Promise<boolean> {
    const { outcome } = await deleteCounter(this.#runtime, this.#subject)
    this.#reportIfUnpublished(outcome)
    return outcome !== 'missing'
  }

  protected override describeShortage(permits: number, { available }: TooFewPermits): string {
    const free =
      available === undefined ? '' : `; ${available === 1 ? '1 is' : `${String(available)} are`} free`
    return `has ${permits === 1 ? 'no permit' : `fewer than ${String(permits)} permits`}${free},`
  }

  protected override take(
    { permits, options }: PermitArguments<WaitOptions>,
    trying: boolean,
  ): Promise<HeldPermits | TooFewPermits> {
    const initial = this.#initial
    if (initial !== undefined && permits > initial)
      throw new RangeError(
        `permits must not be more than the semaphore's own (${String(initial)}), but is ${String(permits)}`,
      )
    return acquirePermits(this.#runtime, {
      subject: this.#subject,
      permits,
      initial,
      options: resolveWaitOptions(options, this.#runtime.settings, trying),
    })
  }

  /** Resolves to whether the counter existed or was created. */
  async #add(permits: number, initial: number): Promise<boolean> {
    const on = newRequest(this.#runtime, this.#subject)
    const { outcome } = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'semaphore.add', ...on, permits, initial }, delivery, terms),
    )
    this.#reportIfUnpublished(outcome)
    if (outcome === 'overflow')
      throw new RangeError(
        `Semaphore '${this.name}' cannot hold ${String(permits)} permits more: the count would exceed ±(2^53−1)`,
      )
    return outcome !== 'missing'
  }

  #change<R extends { readonly outcome: string }>(
    { request }: RequestIdentity,
    send: Send<R>,
  ): Promise<Exclude<R, { readonly outcome: 'foreign' | 'dead' }>> {
    const undo = releaseCommand(this.#runtime, { subject: this.#subject, request, permits: 0 })
    return requestChange(this.#runtime, this.#subject, { send, undo })
  }

  #reportIfUnpublished(outcome: string): void {
    reportIfUnannounced(this.name, 'the permits', outcome)
  }
}
