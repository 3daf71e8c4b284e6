import { describeValue } from '../../util/errors.ts'
import { checkDuration, checkMillisecondsArgument, rejectUnknownKeys } from '../../options/option-checks.ts'

/**
 * Decides how long the waiter of a spin lock sleeps between attempts. Any number of locks can share one
 * policy.
 * @example
 * ```ts
 * const jitter: BackoffPolicy = { sequence: () => ({ next: () => 10 + Math.random() * 40 }) }
 * const lock = holdfast.spinLock('lock:orders', { backoff: jitter })
 * ```
 */
export interface BackoffPolicy {
  /** Returns a new sequence of delays. Called once for each call whose first attempt finds the lock taken. */
  sequence(): BackoffSequence
}

/** The delays between the attempts of one call to acquire a spin lock. */
export interface BackoffSequence {
  /**
   * Returns the delay before the next attempt, in milliseconds from 1 to 2^53−1. Fractions are rounded up.
   */
  next(): number
}

/** Options for {@link exponentialBackoff}. */
export interface ExponentialBackoffOptions {
  /** The first delay in milliseconds, from 1 to `max`. @defaultValue 1 */
  readonly initial?: number | undefined
  /** The multiplier from one delay to the next, from 1 to 2^53−1. @defaultValue 2 */
  readonly factor?: number | undefined
  /** The longest delay in milliseconds, from 1 to 2^53−1. @defaultValue 128 */
  readonly max?: number | undefined
}

const POSITIVE_RANGE = { min: 1, max: Number.MAX_SAFE_INTEGER }
const EXPONENTIAL_OPTION_KEYS: ReadonlySet<string> = new Set<keyof ExponentialBackoffOptions>([
  'initial',
  'factor',
  'max',
])

/**
 * Creates an exponential backoff policy.
 *
 * The first delay is `initial`. Each later delay is the previous one times `factor`, plus random jitter, up to
 * `max`. The jitter spreads out competing waiters: after n delays, it is 0 to n − 1 ms. The defaults match
 * Redisson's.
 * @throws TypeError or RangeError if an option is unknown or invalid
 * @category Choose another kind of lock
 * @example
 * ```ts
 * const lock = holdfast.spinLock('lock:orders', { backoff: exponentialBackoff({ initial: 5, max: 500 }) })
 * ```
 */
export function exponentialBackoff(options: ExponentialBackoffOptions = {}): BackoffPolicy {
  rejectUnknownKeys(options, EXPONENTIAL_OPTION_KEYS, 'back-off options')
  const max = checkDuration(options.max, 'max', POSITIVE_RANGE) ?? 128
  const initial = checkDuration(options.initial, 'initial', POSITIVE_RANGE) ?? 1
  const factor = resolveFactor(options.factor)
  if (initial > max)
    throw new RangeError(`initial must not exceed max (${String(max)}), but is ${String(initial)}`)
  return { sequence: () => exponentialSequence(initial, factor, max) }
}

/**
 * Creates a backoff policy with a fixed delay.
 * @param ms - The delay in milliseconds, from 1 to 2^53−1. Defaults to 64, as in Redisson.
 * @throws TypeError or RangeError if `ms` is invalid
 * @category Choose another kind of lock
 * @example
 * ```ts
 * const lock = holdfast.spinLock('lock:orders', { backoff: constantBackoff(100) })
 * ```
 */
export function constantBackoff(ms = 64): BackoffPolicy {
  const delayMs = checkMillisecondsArgument(ms, 'constantBackoff(ms)', POSITIVE_RANGE)
  const sequence = { next: () => delayMs }
  return { sequence: () => sequence }
}

function exponentialSequence(initial: number, factor: number, max: number): BackoffSequence {
  let delayCount = 0
  let nextDelayMs = initial
  return {
    next: () => {
      const delayMs = nextDelayMs
      delayCount += 1
      nextDelayMs = Math.min(max, Math.ceil(delayMs * factor) + Math.floor(Math.random() * delayCount))
      return delayMs
    },
  }
}

function resolveFactor(factor: unknown = 2): number {
  if (typeof factor !== 'number' || Number.isNaN(factor))
    throw new TypeError(`factor must be a number, but is ${describeValue(factor)}`)
  if (factor < POSITIVE_RANGE.min || factor > POSITIVE_RANGE.max)
    throw new RangeError(`factor must be from 1 to 2^53−1, but is ${String(factor)}`)
  return factor
}

/** Validates a policy supplied by the caller. @throws TypeError */
export function checkPolicy(policy: unknown): BackoffPolicy {
  if (hasMethod(policy, 'sequence')) return policy as BackoffPolicy
  throw new TypeError(`backoff must be an object with a sequence() method, but is ${describeValue(policy)}`)
}

/**
 * Supplies the backoff delays for one acquire call, and validates each delay that the policy returns. The
 * policy's sequence is created on first use.
 */
export class BackoffDelays {
  readonly #policy: BackoffPolicy
  #sequence: BackoffSequence | undefined

  constructor(policy: BackoffPolicy) {
    this.#policy = policy
  }

  /**
   * Returns the next delay in milliseconds.
   * @throws TypeError or RangeError if the policy returns an invalid value, and whatever the policy throws
   */
  next(): number {
    this.#sequence ??= this.#createSequence()
    const ms: unknown = this.#sequence.next()
    if (typeof ms !== 'number')
      throw new TypeError(`A back-off must be a number, but is ${describeValue(ms)}`)
    return checkDuration(ms, 'A back-off', POSITIVE_RANGE) ?? ms
  }

  #createSequence(): BackoffSequence {
    const sequence: unknown = this.#policy.sequence()
    if (hasMethod(sequence, 'next')) return sequence as BackoffSequence
    throw new TypeError(
      `sequence() must give an object with a next() method, but returned ${describeValue(sequence)}`,
    )
  }
}

function hasMethod(value: unknown, name: string): boolean {
  return typeof value === 'object' && value !== null && typeof Reflect.get(value, name) === 'function'
}
