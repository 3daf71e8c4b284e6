/** The middle of a list of numbers. */
export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}

/** The value below which that part of the values lies, between two of them if need be. NaN for none. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = Float64Array.from(values).sort()
  const at = part * (sorted.length - 1)
  const [low, high] = [sorted[Math.floor(at)] ?? NaN, sorted[Math.ceil(at)] ?? NaN]
  return low === high ? low : low + (high - low) * (at - Math.floor(at))
}

/** A figure with the interval in which it lies with 95 % confidence. */
export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

const RESAMPLES = 2_000

/** The median. */
export function estimate(values: readonly number[]): Estimate {
  return bootstrap(values, median)
}

/** A statistic of the rounds. Its interval is the middle 95 % of the statistic over resampled rounds. */
export function bootstrap<Round>(
  rounds: readonly Round[],
  statistic: (rounds: readonly Round[]) => number,
): Estimate {
  const random = randomNumbers(rounds.length)
  const draw = (round: Round): Round => rounds[Math.floor(random() * rounds.length)] ?? round
  const values = Array.from({ length: RESAMPLES }, () => statistic(rounds.map(draw)))
  return { value: statistic(rounds), low: quantile(values, 0.025), high: quantile(values, 0.975) }
}

/** Round by round what the one is of the other. */
export function ratios(values: readonly number[], base: readonly number[]): readonly number[] {
  return values.map((value, round) => value / (base[round] ?? NaN))
}

/** The items in a random order that depends only on the seed. */
export function shuffled<Item>(items: readonly Item[], seed: number): readonly Item[] {
  const random = randomNumbers(seed)
  const keyed = items.map((item) => ({ item, key: random() }))
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item)
}

/** Always the same ones (a linear congruential generator), so that the same figures give the same interval. */
function randomNumbers(seed: number): () => number {
  let state = seed + 1
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}
