import { describe, duration, refuseUnknown, wholeNumber } from '../options/option-checks.js'

/** The parsed arguments of `acquire`. */
export interface Wanted<O extends object> {
  readonly permits: number
  readonly options: O | undefined
}

/** The parsed arguments of `using`. */
export interface Work<F, O extends object> extends Wanted<O> {
  readonly callback: F
}

/** Parses the arguments of `acquire`: `([permits], [options])`. @throws TypeError or RangeError */
export function wantedOf<O extends object>(given: readonly unknown[]): Wanted<O> {
  const [first, second, ...rest] = given
  const optionsFirst = typeof first === 'object' && first !== null && !Array.isArray(first)
  if (rest.length > 0 || (optionsFirst && second !== undefined))
    throw new TypeError(
      `Expected a number of permits and options, in this order, but here are ${listed(given)}`,
    )
  return {
    permits: optionsFirst || first === undefined ? 1 : wholeNumber(first, 'permits'),
    options: (optionsFirst ? first : second) as O | undefined,
  }
}

/** Parses the arguments of `using`: `([permits], [options], callback)`. @throws TypeError or RangeError */
export function workOf<F, O extends object>(given: readonly unknown[]): Work<F, O> {
  const callback = given.at(-1)
  if (typeof callback !== 'function')
    throw new TypeError(`The callback must be a function and come last, but there is ${describe(callback)}`)
  return { ...wantedOf<O>(given.slice(0, -1)), callback: callback as F }
}

function listed(given: readonly unknown[]): string {
  return given.map(describe).join(', ')
}

/** Options of `trySet` and `trySetCount`. */
export interface TrySetOptions {
  /** Milliseconds until the count expires. 1…2^53−1. @defaultValue never */
  readonly ttl?: number | undefined
}

const KEYS: ReadonlySet<string> = new Set<keyof TrySetOptions>(['ttl'])

/** The TTL; 0: none. @throws TypeError or RangeError for bad options of the method */
export function ttlOf(method: string, options: TrySetOptions = {}): number {
  refuseUnknown(options, KEYS, `${method} options`)
  return duration(options.ttl, 'ttl', { min: 1, max: Number.MAX_SAFE_INTEGER }) ?? 0
}
