import { WaitTimeoutError } from '../errors.ts'
import type { TryUsingResult } from '../locks/lock.ts'
import { runWithLease, type RunnableLease } from '../locks/run-with-lease.ts'
import { checkArguments } from '../options/extra-arguments.ts'
import { waitTimeOf, type ResolvedHoldfastOptions, type WaitOptions } from '../options/options.ts'
import { parsePermitArguments, parsePermitUsingArguments, type PermitArguments } from './call-arguments.ts'
import { printAs } from '../util/print-as.ts'

/** The result of a call that ended without its permits. */
export class TooFewPermits {
  /** How many permits were free at the last attempt, if known. */
  readonly available: number | undefined
  /** Whether enough permits were free, but reserved for an earlier caller. */
  readonly isReserved: boolean

  constructor(available: number | undefined, isReserved: boolean) {
    this.isReserved = isReserved
    this.available = available
  }
}

/**
 * The base class of `Semaphore` and `PermitSemaphore`. It implements `acquire`, `tryAcquire`, `using` and
 * `tryUsing`. `Grant` is the type of the grant or lease that the caller receives.
 */
export abstract class BaseSemaphore<Grant extends RunnableLease, Options extends WaitOptions> {
  abstract readonly name: string
  readonly #settings: ResolvedHoldfastOptions

  constructor(settings: ResolvedHoldfastOptions) {
    this.#settings = settings
  }

  /** Acquires the permits, or returns `TooFewPermits`. If `isTryCall` is true, `waitTime` defaults to 0. */
  protected abstract take(
    request: PermitArguments<Options>,
    isTryCall: boolean,
  ): Promise<Grant | TooFewPermits>
  /** Describes the shortage of permits for a timeout message. The text follows the semaphore's name. */
  protected abstract describeShortage(permits: number, shortage: TooFewPermits): string
  /** Returns the remedy for a timeout, if the caller may have waited for its own permits. */
  protected adviseOnOwnPermits?(): string | undefined

  async acquire(...args: readonly unknown[]): Promise<Grant> {
    checkArguments('acquire', args.at(-1))
    return this.#acquire(parsePermitArguments<Options>(args))
  }

  async tryAcquire(...args: readonly unknown[]): Promise<Grant | null> {
    checkArguments('tryAcquire', args.at(-1))
    const result = await this.take(parsePermitArguments<Options>(args), true)
    return result instanceof TooFewPermits ? null : result
  }

  async using<T>(...args: readonly unknown[]): Promise<T> {
    const request = parsePermitUsingArguments<(grant: Grant) => T | PromiseLike<T>, Options>(args)
    const grant = await this.#acquire(request)
    // Use `return await`, so that the async stack trace inside the callback includes the caller of `using`.
    return await runWithLease(grant, grant, { callback: request.callback, settings: this.#settings })
  }

  async tryUsing<T>(...args: readonly unknown[]): Promise<TryUsingResult<T>> {
    const request = parsePermitUsingArguments<(grant: Grant) => T | PromiseLike<T>, Options>(args)
    const grant = await this.take(request, true)
    if (grant instanceof TooFewPermits) return { acquired: false }
    const value = await runWithLease(grant, grant, { callback: request.callback, settings: this.#settings })
    return { acquired: true, value }
  }

  async #acquire(request: PermitArguments<Options>): Promise<Grant> {
    const waitTimeMs = waitTimeOf(request.options, this.#settings)
    const result = await this.take(request, false)
    if (!(result instanceof TooFewPermits)) return result
    const problem = result.isReserved
      ? 'still has its free permits reserved for an earlier caller'
      : this.describeShortage(request.permits, result)
    throw new WaitTimeoutError(this.name, waitTimeMs, {
      problem: `Semaphore '${this.name}' ${problem}`,
      advice: this.adviseOnOwnPermits?.(),
    })
  }
}

printAs(BaseSemaphore.prototype, 'Semaphore', ({ name }) => ({ name }))
