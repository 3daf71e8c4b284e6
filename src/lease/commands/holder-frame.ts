/**
 * A uniquely named async function that awaits a lock holder's callback. If its name appears in an async stack
 * trace, that holder is awaiting the running code.
 */
export interface HolderFrame {
  readonly name: string
  /** Resolves to the result of `work`, and calls `end` as soon as `work` and the promise from `awaitRemaining` have settled. */
  readonly wait: <T>(
    work: () => T | PromiseLike<T>,
    end: () => void,
    awaitRemaining?: (result: T) => Promise<void> | undefined,
  ) => Promise<T>
}

/** The maximum number of {@link HolderFrame} functions that are kept for reuse. */
const MAX_POOL_SIZE = 1_000
const pool: HolderFrame[] = []

// Starting at a random ID avoids name clashes with another copy of the package in the same process.
let lastFrameId = Math.floor(Math.random() * 1e6) * 1e3

/**
 * Returns an unused {@link HolderFrame} for one callback. These functions are pooled, because giving a
 * function a unique name is slow.
 */
export function takeFrame(): HolderFrame {
  return pool.pop() ?? makeFrame()
}

/** Puts a {@link HolderFrame} back into the pool. The callback that it awaited must have settled. */
export function returnFrame(frame: HolderFrame): void {
  if (pool.length < MAX_POOL_SIZE) pool.push(frame)
}

function makeFrame(): HolderFrame {
  lastFrameId += 1
  const name = `holdfast:lease:${String(lastFrameId)}`
  const wait = async <T>(
    work: () => T | PromiseLike<T>,
    end: () => void,
    awaitRemaining?: (result: T) => Promise<void> | undefined,
  ): Promise<T> => {
    try {
      const result = await work()
      const remaining = awaitRemaining?.(result)
      if (remaining !== undefined) await remaining
      return result
    } finally {
      end()
    }
  }
  Object.defineProperty(wait, 'name', { value: name })
  return { name, wait }
}
