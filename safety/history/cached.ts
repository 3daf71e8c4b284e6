import type { History } from './history.ts'

/** Wraps `compute` so that it runs only once for each history. */
export function cachePerHistory<T>(compute: (history: History) => T): (history: History) => T {
  const results = new WeakMap<History, T>()
  return (history) => {
    const result = results.get(history) ?? compute(history)
    results.set(history, result)
    return result
  }
}
