/**
 * A command whose steps are answered may outlast its timeout. If it fails in the end, retry loops must not take that
 * extra time for a stall of this process, or they would give up on a failing server later.
 */
import { isError } from '../../util/errors.ts'

const extraTimes = new WeakMap<Error, number>()

export function recordExtraTime(error: Error, ms: number): void {
  extraTimes.set(error, ms)
}

export function extraTimeOf(error: unknown): number {
  return (isError(error) ? extraTimes.get(error) : undefined) ?? 0
}
