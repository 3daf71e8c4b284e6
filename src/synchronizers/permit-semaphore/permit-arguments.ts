import { describeValue, quoteValue } from '../../util/errors.ts'
import { assertString, rejectUnknownKeys } from '../../options/option-checks.ts'
import { type AcquireOptions } from '../../options/options.ts'
import type { PermitArguments } from '../call-arguments.ts'

/** Options for acquiring leased permits. All times are in milliseconds; fractions are rounded up. */
export type PermitOptions = Omit<AcquireOptions, 'within' | 'minHold' | 'minHoldOnError'>

/**
 * The maximum number of permits that one call may acquire or release. The limit exists because each permit is
 * a separate entry in Redis.
 */
const MAX_PERMITS_PER_CALL = 1_000

const PERMIT_OPTION_KEYS: ReadonlySet<string> = new Set<keyof PermitOptions>([
  'waitTime',
  'leaseTime',
  'renew',
  'signal',
  'maxHold',
  'pollInterval',
])

/** The parsed arguments of `acquire`. */
export type LeasedPermitArguments = PermitArguments<AcquireOptions>

/** Validates the arguments of `acquire`. @throws TypeError or RangeError */
export function checkPermitArguments<Arguments extends LeasedPermitArguments>(args: Arguments): Arguments {
  const { permits, options } = args
  if (options !== undefined) rejectUnknownKeys(options, PERMIT_OPTION_KEYS, 'permit options')
  if (permits <= MAX_PERMITS_PER_CALL) return args
  throw new RangeError(
    `permits must not be more than ${String(MAX_PERMITS_PER_CALL)} in one call, but is ${String(permits)}`,
  )
}

/** Validates and lowercases a permit id. @throws TypeError or RangeError */
export function checkPermitId(value: unknown): string {
  assertString(value, "A permit's id")
  if (/^[0-9a-f]{32}$/i.test(value)) return value.toLowerCase()
  throw new RangeError(`A permit's id must be 32 hex characters, but is ${quoteValue(value)}`)
}

/** Validates permit ids. @throws TypeError or RangeError, also for an empty list or duplicates */
export function checkPermitIds(value: unknown): readonly string[] {
  if (!Array.isArray(value))
    throw new TypeError(`Permit ids must be an array, but are ${describeValue(value)}`)
  if (value.length === 0) throw new RangeError('The list of permit ids must not be empty')
  if (value.length > MAX_PERMITS_PER_CALL)
    throw new RangeError(
      `The list of permit ids must not have more than ${String(MAX_PERMITS_PER_CALL)} entries, but has ${String(value.length)}`,
    )
  // `Array.from` rather than `map`, which would skip the holes of a sparse array.
  const ids = Array.from(value as readonly unknown[], checkPermitId)
  const seenIds = new Set<string>()
  for (const id of ids) {
    if (seenIds.has(id)) throw new RangeError(`Permit ids must be unique, but ${id} is listed twice`)
    seenIds.add(id)
  }
  return ids
}
