/** Queues the calls of a connection's query function, because pg has deprecated its own queue. */
export function oneAtATime<A extends readonly unknown[], R>(
  query: (...args: A) => R | PromiseLike<R>,
): (...args: A) => Promise<R> {
  let previous: Promise<unknown> = Promise.resolve()
  return (...args) => {
    const result = previous.then(() => query(...args))
    previous = result.catch(() => undefined)
    return result
  }
}
