import { isAsyncFunction } from 'node:util/types'
import { ClosedError, LeaseLostError, type LossReason } from '../errors.js'
import type { CallSite } from '../lease/commands/call-sites.js'
import type { CallbackTraits } from '../lease/hold/lease.js'
import { describeValue } from '../util/errors.js'
import type { AcquireOptions, ResolvedHoldfastOptions } from '../options/options.js'
import { checkLazyResult } from './lazy-result.js'

/** A lease or semaphore grant that can run a callback, as `using` requires. */
export interface RunnableLease {
  /** The name of the object. */
  readonly lock: string
  /** Suppresses the process warning for a loss that is reported another way. */
  muteLossWarning?(): void
  /** The call site of the acquire, if recorded. */
  readonly origin?: CallSite | string | undefined
  readonly lossReason: LossReason | undefined
  /** Whether `confirm()` verified ownership for the callback's writes, even if the lease expired later. */
  readonly confirmed?: boolean
  /** The fixed lease time, if there is one. */
  readonly fixedLeaseMs: number | undefined
  /** Runs a callback in the lease's async scope. */
  runCallback<T>(callback: () => T | PromiseLike<T>, traits: CallbackTraits): Promise<T>
  release(): Promise<string>
}

/** The callback and settings for `runWithLease`. */
interface RunOptions<T, L> {
  readonly callback: (lease: L) => T | PromiseLike<T>
  readonly settings: Pick<ResolvedHoldfastOptions, 'lazyResults'>
  /** Called before the release when the callback has failed. */
  readonly onFailure?: (() => void) | undefined
}

/** Runs the callback while holding a lease, then releases the lease. Implements the contract of `using`. */
export async function runWithLease<T, L>(
  lease: RunnableLease,
  publicLease: L,
  { callback, settings, onFailure }: RunOptions<T, L>,
): Promise<T> {
  let value: T
  let entered = false as boolean
  lease.muteLossWarning?.()
  try {
    const work = (): T | PromiseLike<T> => {
      entered = true
      return callback(publicLease)
    }
    value = await lease.runCallback(work, { isAsync: isAsyncFunction(callback), reentrant: false })
    const { lock: displayName, origin: site } = lease
    checkLazyResult(value, { displayName, callback, lazyResults: settings.lazyResults, site })
  } catch (error) {
    onFailure?.()
    await lease.release()
    // `close()` may run between the grant and the callback.
    throw !entered && lease.lossReason === 'closed' ? new ClosedError(lease.lock) : error
  }
  const { lossReason, fixedLeaseMs: leaseMs } = lease
  const outcome = await lease.release()
  const reason = lossReason ?? (outcome === 'expired' || outcome === 'stolen' ? outcome : undefined)
  // Expiry after `confirm()` is not a loss: until the transaction commits, no other caller can acquire the
  // lock.
  const expiredAfterConfirm = reason === 'expired' && lease.confirmed === true
  if (reason !== undefined && !expiredAfterConfirm)
    throw new LeaseLostError(lease.lock, { reason, leaseMs }, value)
  return value
}

/** The parsed arguments of `using`. */
interface UsingArguments<C> {
  readonly options: AcquireOptions | undefined
  readonly callback: C
  /** Whether to drop `minHold` if the callback throws. */
  readonly waiveMinHoldOnError: boolean
}

/** Parses the arguments of `using`: `([options], callback)`. @throws TypeError */
export function parseUsingArguments<C extends (...args: never[]) => unknown>(
  first: AcquireOptions | C,
  second: C | undefined,
): UsingArguments<C> {
  if (typeof first === 'function' && second !== undefined)
    throw new TypeError('Options come before the callback: (options, callback)')
  const [options, callback] = typeof first === 'function' ? [undefined, first] : [first, second]
  if (typeof callback !== 'function') {
    // If the first argument is an options object, the second is the one at fault.
    const invalidValue: unknown = typeof first === 'object' ? second : first
    throw new TypeError(`The callback must be a function, but is ${describeValue(invalidValue)}`)
  }
  return { options, callback, waiveMinHoldOnError: options?.minHoldOnError === false }
}
