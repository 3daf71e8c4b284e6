import type { History } from './history.js'

/**
 * Caches the result of `compute` for each history. The report is rewritten after every deployment, and would
 * otherwise recompute all earlier ones.
 */
export function cached<T>(compute: (history: History) => T): (history: History) => T {
  const results = new WeakMap<History, T>()
  return (history) => {
    const result = results.get(history) ?? compute(history)
    results.set(history, result)
    return result
  }
}
