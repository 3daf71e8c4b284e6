import { isAsyncFunction } from 'node:util/types'
import { ClosedError, LeaseLostError, type LossReason } from '../errors.js'
import type { CallSite } from '../lease/commands/call-sites.js'
import type { WorkTerms } from '../lease/hold/lease.js'
import { describe } from '../options/option-checks.js'
import type { AcquireOptions, ResolvedHoldfastOptions } from '../options/options.js'
import { refuseLazy } from './lazy-result.js'

/** A lease that work can run under. */
export interface Workplace {
  /** The name of the object. */
  readonly lock: string
  /** A loss needs no process warning: whoever cares hears of it in another way. */
  muteLossWarning?(): void
  /** Where it was asked for, if that is noted. */
  readonly origin?: CallSite | string | undefined
  readonly lossReason: LossReason | undefined
  /** What the work has written was proven to be its own, whatever became of the lease after that. */
  readonly confirmed?: boolean
  /** The time that it was given; undefined: it has no end of its own. */
  readonly ownTimeMs: number | undefined
  /** Runs a callback in its scope. */
  work<T>(callback: () => T | PromiseLike<T>, terms: WorkTerms): Promise<T>
  release(): Promise<string>
}

/** What to run, and with which settings. */
interface Work<T, L> {
  readonly callback: (lease: L) => T | PromiseLike<T>
  readonly settings: Pick<ResolvedHoldfastOptions, 'lazyResults'>
  /** Called before the release when the callback has failed. */
  readonly failed?: (() => void) | undefined
}

/** Runs the callback under a lease and releases it; see `using`. */
export async function runUnder<T, L>(
  lease: Workplace,
  presented: L,
  { callback, settings, failed }: Work<T, L>,
): Promise<T> {
  let value: T
  let entered = false as boolean
  lease.muteLossWarning?.()
  try {
    const work = (): T | PromiseLike<T> => {
      entered = true
      return callback(presented)
    }
    value = await lease.work(work, { shows: isAsyncFunction(callback), open: false })
    const { lock: title, origin: site } = lease
    refuseLazy(value, { title, callback, lazyResults: settings.lazyResults, site })
  } catch (error) {
    failed?.()
    await lease.release()
    // Closing may come between the grant and the work.
    throw !entered && lease.lossReason === 'closed' ? new ClosedError(lease.lock) : error
  }
  const { lossReason, ownTimeMs: leaseMs } = lease
  const outcome = await lease.release()
  const reason = lossReason ?? (outcome === 'expired' || outcome === 'stolen' ? outcome : undefined)
  // Time that ran out behind a proof may have done so before the COMMIT, when nobody else could enter.
  const excused = reason === 'expired' && lease.confirmed === true
  if (reason !== undefined && !excused) throw new LeaseLostError(lease.lock, { reason, leaseMs }, value)
  return value
}

/** What `using` is given. */
interface UsingArguments<C> {
  readonly options: AcquireOptions | undefined
  readonly callback: C
  /** A callback that fails gives `minHold` up. */
  readonly waives: boolean
}

/** The arguments of `using`, with or without options. @throws TypeError */
export function argumentsOf<C extends (...given: never[]) => unknown>(
  first: AcquireOptions | C,
  second: C | undefined,
): UsingArguments<C> {
  if (typeof first === 'function' && second !== undefined)
    throw new TypeError('Options come before the callback: (options, callback)')
  const [options, callback] = typeof first === 'function' ? [undefined, first] : [first, second]
  if (typeof callback !== 'function') {
    // Options without a callback are right as far as they go.
    const given: unknown = typeof first === 'object' ? second : first
    throw new TypeError(`The callback must be a function, but is ${describe(given)}`)
  }
  return { options, callback, waives: options?.minHoldOnError === false }
}
