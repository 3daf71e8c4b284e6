import { abbreviate } from '../util/abbreviate.ts'
import type { Lease } from '../lease/hold/lease.ts'
import { Busy } from '../lease/waiting/lock-call.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { waitTimeOf, type AcquireOptions } from '../options/options.ts'
import type { TryUsingResult, UnderLease } from './lock.ts'
import { parseUsingArguments, runWithLease, type RunnableLease } from './run-with-lease.ts'
import { waitTimeoutError } from './wait-timeout.ts'
import { printAs } from '../util/print-as.ts'

/**
 * A lease that can cancel its minimum hold time (`minHold`). `using` does that when its callback fails and
 * `minHoldOnError` is false.
 */
interface LeaseWithMinHold extends RunnableLease {
  waiveMinHold(): void
}

/**
 * The base class of all locks. It implements `using` and `tryUsing`; subclasses supply the acquisition. `L`
 * is the public lease type and `H` the internal one.
 */
export abstract class BaseLock<L extends Lease, H extends LeaseWithMinHold> {
  abstract readonly name: string

  protected abstract get runtime(): LockRuntime
  /** Acquires the lock, or returns `Busy`. If `isTryCall` is true, `waitTime` defaults to 0. */
  protected abstract acquireLease(options: AcquireOptions | undefined, isTryCall: boolean): Promise<H | Busy>
  /** Converts the internal lease to the type that callers receive. */
  protected abstract toPublicLease(lease: H): L

  using<T>(callback: UnderLease<T, L>): Promise<T>
  using<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<T>
  async using<T>(
    optionsOrCallback: AcquireOptions | UnderLease<T, L>,
    callbackAfterOptions?: UnderLease<T, L>,
    extraArgument?: unknown,
  ): Promise<T> {
    const { options, callback, waiveMinHoldOnError } = parseUsingArguments(
      optionsOrCallback,
      callbackAfterOptions,
      extraArgument,
    )
    const waitTimeMs = waitTimeOf(options, this.runtime.settings)
    const lease = this.leaseOrThrow(await this.acquireLease(options, false), waitTimeMs, options?.within)
    return this.runAndRelease(lease, callback, waiveMinHoldOnError)
  }

  tryUsing<T>(callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  tryUsing<T>(options: AcquireOptions, callback: UnderLease<T, L>): Promise<TryUsingResult<T>>
  async tryUsing<T>(
    optionsOrCallback: AcquireOptions | UnderLease<T, L>,
    callbackAfterOptions?: UnderLease<T, L>,
    extraArgument?: unknown,
  ): Promise<TryUsingResult<T>> {
    const { options, callback, waiveMinHoldOnError } = parseUsingArguments(
      optionsOrCallback,
      callbackAfterOptions,
      extraArgument,
    )
    const result = await this.acquireLease(options, true)
    if (result instanceof Busy) return { acquired: false }
    return { acquired: true, value: await this.runAndRelease(result, callback, waiveMinHoldOnError) }
  }

  /** Explains a common mistake in JavaScript, where the compiler cannot. The public types omit this method. */
  release(): never {
    throw new TypeError(
      `Lock '${abbreviate(this.name)}' has no release(): call lease.release() on the lease that acquire() returned, or use using()`,
    )
  }

  /**
   * Returns the lease of a successful acquire, or throws if the lock stayed busy for `waitTimeMs`.
   * @throws WaitTimeoutError
   */
  protected leaseOrThrow(result: H | Busy, waitTimeMs: number, within?: object): H {
    if (result instanceof Busy) throw waitTimeoutError(result, { lock: this, waitTimeMs, within })
    return result
  }

  /**
   * Runs a callback while holding a lease, then releases the lease. If the callback fails and
   * `waiveMinHoldOnError` is true, the lock is freed immediately instead of after `minHold`.
   */
  protected runAndRelease<T>(lease: H, callback: UnderLease<T, L>, waiveMinHoldOnError: boolean): Promise<T> {
    const onFailure = waiveMinHoldOnError ? () => lease.waiveMinHold() : undefined
    return runWithLease(lease, this.toPublicLease(lease), {
      callback,
      settings: this.runtime.settings,
      onFailure,
    })
  }
}

printAs(BaseLock.prototype, 'Lock', ({ name }) => ({ name }))
