import { abbreviate } from '../util/abbreviate.ts'
import { describeValue } from '../util/errors.ts'
import { checkDuration, checkInteger, rejectUnknownKeys } from '../options/option-checks.ts'

/** The parsed arguments of `acquire`. */
export interface PermitArguments<Options extends object> {
  readonly permits: number
  readonly options: Options | undefined
}

/** The parsed arguments of `using`. */
export interface PermitUsingArguments<Callback, Options extends object> extends PermitArguments<Options> {
  readonly callback: Callback
}

/** Parses the arguments of `acquire`: `([permits], [options])`. @throws TypeError or RangeError */
export function parsePermitArguments<Options extends object>(
  args: readonly unknown[],
): PermitArguments<Options> {
  const [firstArgument, secondArgument, ...extraArguments] = args
  const startsWithOptions =
    typeof firstArgument === 'object' && firstArgument !== null && !Array.isArray(firstArgument)
  if (extraArguments.length > 0 || (startsWithOptions && secondArgument !== undefined))
    throw new TypeError(
      `Expected a number of permits and options, in this order, but here are ${describeArguments(args)}`,
    )
  return {
    permits: startsWithOptions || firstArgument === undefined ? 1 : checkInteger(firstArgument, 'permits'),
    options: (startsWithOptions ? firstArgument : secondArgument) as Options | undefined,
  }
}

/** Parses the arguments of `using`: `([permits], [options], callback)`. @throws TypeError or RangeError */
export function parsePermitUsingArguments<Callback, Options extends object>(
  args: readonly unknown[],
): PermitUsingArguments<Callback, Options> {
  const callback = args.at(-1)
  if (typeof callback !== 'function')
    throw new TypeError(
      `The callback must be a function and come last, but there is ${describeValue(callback)}`,
    )
  return { ...parsePermitArguments<Options>(args.slice(0, -1)), callback: callback as Callback }
}

function describeArguments(args: readonly unknown[]): string {
  return abbreviate(args.map(describeValue).join(', '))
}

/** Options of `trySet` and `trySetCount`. */
export interface TrySetOptions {
  /** Milliseconds until the count expires. Range: 1 to 2^53−1. @defaultValue no expiry */
  readonly ttl?: number | undefined
}

const TRY_SET_KEYS: ReadonlySet<string> = new Set<keyof TrySetOptions>(['ttl'])

/** Validates the options of `method` and returns the TTL, or 0 for none. @throws TypeError or RangeError */
export function resolveTtlMs(methodName: string, options: TrySetOptions = {}): number {
  rejectUnknownKeys(options, TRY_SET_KEYS, `${methodName} options`)
  return checkDuration(options.ttl, 'ttl', { min: 1, max: Number.MAX_SAFE_INTEGER }) ?? 0
}
