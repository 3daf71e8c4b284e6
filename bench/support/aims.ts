/** Compares measurements with performance targets, which the benchmarks call aims. */
import { formatNumber, formatEstimate, type AimResult } from './case.js'
import type { Estimate } from './statistics.js'

/** Evaluates a performance target that is met if the measurement is at least `limit`. */
export function atLeast(aim: string, measurement: Estimate | number, limit: number, decimals = 2): AimResult {
  return evaluateAim(aim, measurement, { limit, decimals, passes: (value) => value >= limit })
}

/** Evaluates a performance target that is met if the measurement is at most `limit`. */
export function atMost(aim: string, measurement: Estimate | number, limit: number, decimals = 2): AimResult {
  return evaluateAim(aim, measurement, { limit, decimals, passes: (value) => value <= limit })
}

/** Returns the result for a pass/fail performance target, which has no confidence interval. */
export function check(aim: string, figure: string, met: boolean): AimResult {
  return { aim, figure, verdict: met ? 'met' : 'missed' }
}

interface Limit {
  readonly limit: number
  readonly decimals: number
  readonly passes: (value: number) => boolean
}

/**
 * Compares a measurement with a performance target, and returns one of three verdicts:
 * - Met: the whole confidence interval satisfies the target's limit.
 * - Tie: the interval contains the limit, and either the median satisfies the limit or the limit is 1. A
 *   limit of 1 is a ratio that means "as fast as the competitor".
 * - Missed: all other cases.
 */
function evaluateAim(
  aim: string,
  measurement: Estimate | number,
  { limit, decimals, passes }: Limit,
): AimResult {
  if (typeof measurement === 'number')
    return check(aim, formatNumber(measurement, decimals), passes(measurement))
  const { value, low, high } = measurement
  const figure = formatEstimate(measurement, decimals)
  const isTie = low <= limit && limit <= high && (limit === 1 || passes(value))
  return isTie ? { aim, figure, verdict: 'tie' } : check(aim, figure, passes(low) && passes(high))
}
