/** A callback that returns `items.map(async …)` has not finished its work, so the lock is kept until those promises settle. */
import { isPromise } from 'node:util/types'

/**
 * Returns the promises in a result that is an array. Other thenables are left alone: a query builder would run once when
 * it is awaited here, and again for the caller.
 */
export function promisesIn(result: unknown): readonly Promise<unknown>[] {
  try {
    // The array's own `filter` would visit every hole of one that is indexed by id, and a subclass may have replaced it.
    return Array.isArray(result) ? Object.values(result).filter(isPromise) : []
  } catch {
    // A getter or a proxy may throw when it is read. That must not fail a call whose work is done.
    return []
  }
}

/**
 * Copies an array with new promises in place of its own. Waiting for those has marked their rejections as handled, so a
 * caller that ignores the result would never hear of them.
 */
export function withUnhandledRejections<T>(result: T): T {
  // The cast is safe, because each promise is replaced by one of the same value.
  return Array.isArray(result)
    ? (result.map((item: unknown) => (isPromise(item) ? item.then() : item)) as T)
    : result
}
