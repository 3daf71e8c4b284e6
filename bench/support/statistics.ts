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

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** Returns the items in a random order that depends only on the seed. */
export function shuffled<Item>(items: readonly Item[], seed: number): readonly Item[] {
  const random = createRandomGenerator(seed)
  const itemsWithKeys = items.map((item) => ({ item, key: random() }))
  return itemsWithKeys.sort((a, b) => a.key - b.key).map(({ item }) => item)
}

/** Returns a seeded pseudo-random number generator (linear congruential). */
export function createRandomGenerator(seed: number): () => number {
  let state = seed + 1
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}
