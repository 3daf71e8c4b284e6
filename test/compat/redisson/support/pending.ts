/** Lets a test check whether a promise has settled without awaiting it. */

/** A promise with a flag that shows whether it has settled. */
export interface Pending<T> {
  readonly promise: Promise<T>
  readonly settled: boolean
}

/** Tracks when a promise settles. A rejection remains observable through `promise`. */
export function trackSettled<T>(promise: Promise<T>): Pending<T> {
  const state = { promise, settled: false }
  const settle = () => {
    state.settled = true
  }
  promise.then(settle, settle)
  return state
}
