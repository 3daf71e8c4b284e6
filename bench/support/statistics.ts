export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}

/** Returns the quantile at `fraction`, with linear interpolation. Returns NaN for an empty list. */
export function quantile(values: readonly number[], fraction: number): number {
  const sortedValues = Float64Array.from(values).sort()
  const position = fraction * (sortedValues.length - 1)
  const [low, high] = [sortedValues[Math.floor(position)] ?? NaN, sortedValues[Math.ceil(position)] ?? NaN]
  return low === high ? low : low + (high - low) * (position - Math.floor(position))
}

/** A figure with its 95 % confidence interval. */
export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

const RESAMPLE_COUNT = 2_000

/** Estimates the median and its confidence interval. */
export function estimate(values: readonly number[]): Estimate {
  return bootstrap(values, median)
}

/**
 * Computes `statistic` over the measurement rounds, with a 95 % bootstrap confidence interval. The interval
 * comes from recomputing the statistic on random resamples of the rounds.
 */
export function bootstrap<Round>(
  rounds: readonly Round[],
  statistic: (rounds: readonly Round[]) => number,
): Estimate {
  const random = createRandomGenerator(rounds.length)
  const pickRandomRound = (round: Round): Round => rounds[Math.floor(random() * rounds.length)] ?? round
  const values = Array.from({ length: RESAMPLE_COUNT }, () => statistic(rounds.map(pickRandomRound)))
  return { value: statistic(rounds), low: quantile(values, 0.025), high: quantile(values, 0.975) }
}

/** Divides each value by the base value of the same round. */
export function ratios(values: readonly number[], base: readonly number[]): readonly number[] {
  return values.map((value, round) => value / (base[round] ?? NaN))
}

/** Returns the items in a random order that depends only on the seed. */
export function shuffled<Item>(items: readonly Item[], seed: number): readonly Item[] {
  const random = createRandomGenerator(seed)
  const itemsWithKeys = items.map((item) => ({ item, key: random() }))
  return itemsWithKeys.sort((a, b) => a.key - b.key).map(({ item }) => item)
}

/**
 * Returns a seeded pseudo-random number generator (linear congruential). Seeding ensures that the same
 * measurements always produce the same confidence interval.
 */
function createRandomGenerator(seed: number): () => number {
  let state = seed + 1
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}
