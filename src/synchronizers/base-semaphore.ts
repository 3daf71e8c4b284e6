import { WaitTimeoutError } from '../errors.js'
import type { TryUsingResult } from '../locks/lock.js'
import { runUnder, type Workplace } from '../locks/run-with-lease.js'
import { waitTimeOf, type ResolvedHoldfastOptions, type WaitOptions } from '../options/options.js'
import { wantedOf, workOf, type Wanted } from './call-arguments.js'

/** The result of a call that ended without its permits. */
export class TooFew {
  /** How many were free at the last check, if that is known. */
  readonly available: number | undefined

  constructor(available?: number) {
    this.available = available
  }
}

/** The four ways to acquire permits, which are the same with and without leases. `H` is what the caller holds. */
export abstract class UsableSemaphore<H extends Workplace, O extends WaitOptions> {
  abstract readonly name: string
  readonly #settings: ResolvedHoldfastOptions

  constructor(settings: ResolvedHoldfastOptions) {
    this.#settings = settings
  }

  /** Takes the permits. `trying` makes one attempt the default. */
  protected abstract take(wanted: Wanted<O>, trying: boolean): Promise<H | TooFew>
  /** Says what was missing at a time-out, in words that follow the semaphore's name. */
  protected abstract shortage(permits: number, found: TooFew): string

  async acquire(...given: readonly unknown[]): Promise<H> {
    return this.#acquire(wantedOf<O>(given))
  }

  async tryAcquire(...given: readonly unknown[]): Promise<H | null> {
    const result = await this.take(wantedOf<O>(given), true)
    return result instanceof TooFew ? null : result
  }

  async using<T>(...given: readonly unknown[]): Promise<T> {
    const work = workOf<(held: H) => T | PromiseLike<T>, O>(given)
    const held = await this.#acquire(work)
    // The `await` keeps the caller in the async stack trace of the callback.
    return await runUnder(held, held, { callback: work.callback, settings: this.#settings })
  }

  async tryUsing<T>(...given: readonly unknown[]): Promise<TryUsingResult<T>> {
    const work = workOf<(held: H) => T | PromiseLike<T>, O>(given)
    const held = await this.take(work, true)
    if (held instanceof TooFew) return { acquired: false }
    const value = await runUnder(held, held, { callback: work.callback, settings: this.#settings })
    return { acquired: true, value }
  }

  async #acquire(wanted: Wanted<O>): Promise<H> {
    const waitMs = waitTimeOf(wanted.options, this.#settings)
    const result = await this.take(wanted, false)
    if (!(result instanceof TooFew)) return result
    const what = `Semaphore '${this.name}' ${this.shortage(wanted.permits, result)}`
    throw new WaitTimeoutError(this.name, waitMs, what)
  }
}
