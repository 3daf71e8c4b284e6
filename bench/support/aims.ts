/** Compares measurements with performance targets, which the benchmarks call aims. */
import { formatNumber, formatEstimate, type AimResult } from './case.js'
import type { Estimate } from './statistics.js'

/** Evaluates an aim that requires at least `limit`. */
export function atLeast(aim: string, measurement: Estimate | number, limit: number, decimals = 2): AimResult {
  return compare(aim, measurement, { limit, decimals, passes: (value) => value >= limit })
}

/** Evaluates an aim that allows at most `limit`. */
export function atMost(aim: string, measurement: Estimate | number, limit: number, decimals = 2): AimResult {
  return compare(aim, measurement, { limit, decimals, passes: (value) => value <= limit })
}

/** Records an aim that is either met or missed, without a confidence interval. */
export function check(aim: string, figure: string, met: boolean): AimResult {
  return { aim, figure, verdict: met ? 'met' : 'missed' }
}

interface Limit {
  readonly limit: number
  readonly decimals: number
  readonly passes: (value: number) => boolean
}

/**
 * Compares a measurement with a limit. The aim is met only if the whole confidence interval passes. If the
 * interval includes the limit, the verdict is a tie, provided that the median passes or the limit is a ratio
 * of 1. Otherwise the aim is missed.
 */
function compare(aim: string, measurement: Estimate | number, { limit, decimals, passes }: Limit): AimResult {
  if (typeof measurement === 'number')
    return check(aim, formatNumber(measurement, decimals), passes(measurement))
  const { value, low, high } = measurement
  const figure = formatEstimate(measurement, decimals)
  const isTie = low <= limit && limit <= high && (limit === 1 || passes(value))
  return isTie ? { aim, figure, verdict: 'tie' } : check(aim, figure, passes(low) && passes(high))
}
