export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}

/** Returns the quantile at `fraction`, with linear interpolation. Returns NaN for an empty list. */
export function quantile(values: readonly number[], fraction: number): number {
  const sorted = Float64Array.from(values).sort()
  const at = fraction * (sorted.length - 1)
  const [low, high] = [sorted[Math.floor(at)] ?? NaN, sorted[Math.ceil(at)] ?? NaN]
  return low === high ? low : low + (high - low) * (at - Math.floor(at))
}

/** A figure with its 95 % confidence interval. */
export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

const RESAMPLES = 2_000

/** Estimates the median and its confidence interval. */
export function estimate(values: readonly number[]): Estimate {
  return bootstrap(values, median)
}

/**
 * Estimates a statistic of the rounds. The interval is the middle 95 % of its values over resampled rounds.
 */
export function bootstrap<Round>(
  rounds: readonly Round[],
  statistic: (rounds: readonly Round[]) => number,
): Estimate {
  const random = randomNumbers(rounds.length)
  const draw = (round: Round): Round => rounds[Math.floor(random() * rounds.length)] ?? round
  const values = Array.from({ length: RESAMPLES }, () => statistic(rounds.map(draw)))
  return { value: statistic(rounds), low: quantile(values, 0.025), high: quantile(values, 0.975) }
}

/** Divides each value by the base value of the same round. */
export function ratios(values: readonly number[], base: readonly number[]): readonly number[] {
  return values.map((value, round) => value / (base[round] ?? NaN))
}

/** Returns the items in a random order that depends only on the seed. */
export function shuffled<Item>(items: readonly Item[], seed: number): readonly Item[] {
  const random = randomNumbers(seed)
  const keyed = items.map((item) => ({ item, key: random() }))
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item)
}

/** Returns a seeded linear congruential generator, so that the same figures always give the same interval. */
function randomNumbers(seed: number): () => number {
  let state = seed + 1
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}
