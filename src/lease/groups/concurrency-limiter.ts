/** The maximum number of locks for which one group has commands in flight. */
const MAX_LOCKS_IN_FLIGHT = 100

/**
 * Limits how many commands a large multi-lock has in flight. Without a limit, thousands of commands would
 * queue for the connection and time out there.
 *
 * The limit is lifted after the first failure. Otherwise, during an outage, each batch of 100 locks would
 * wait for its own timeout in turn.
 */
export class ConcurrencyLimiter {
  readonly #queuedTasks: { readonly lockCount: number; readonly start: () => void }[] = []
  #nextTaskIndex = 0
  #locksInFlight = 0
  #maxLocksInFlight = MAX_LOCKS_IN_FLIGHT

  /**
   * Runs a task that covers `lockCount` locks, synchronously if the limit allows. `isFailure` identifies
   * results that count as a failure although the task resolved.
   */
  run<R>(task: () => Promise<R>, lockCount = 1, isFailure?: (result: R) => boolean): Promise<R> {
    const runAndTrack = async (): Promise<R> => {
      let succeeded = false
      try {
        const result = await task()
        succeeded = isFailure?.(result) !== true
        return result
      } finally {
        if (!succeeded) this.#maxLocksInFlight = Infinity
        this.#locksInFlight -= lockCount
        this.#startQueuedTasks()
      }
    }
    return new Promise((resolve, reject) => {
      this.#queuedTasks.push({ lockCount, start: () => void runAndTrack().then(resolve, reject) })
      this.#startQueuedTasks()
    })
  }

  #startQueuedTasks(): void {
    for (
      let nextTask = this.#queuedTasks[this.#nextTaskIndex];
      nextTask !== undefined;
      nextTask = this.#queuedTasks[this.#nextTaskIndex]
    ) {
      if (this.#locksInFlight > 0 && this.#locksInFlight + nextTask.lockCount > this.#maxLocksInFlight) return
      this.#nextTaskIndex += 1
      this.#locksInFlight += nextTask.lockCount
      nextTask.start()
    }
  }
}

/** Like `items.map(task)`, but starts the tasks through a {@link ConcurrencyLimiter}. */
export function mapLimited<T, R>(
  items: readonly T[],
  task: (item: T) => Promise<R>,
  isFailure?: (result: R) => boolean,
): Promise<R>[] {
  if (items.length <= MAX_LOCKS_IN_FLIGHT) return items.map(task)
  const limiter = new ConcurrencyLimiter()
  return items.map((item) => limiter.run(() => task(item), 1, isFailure))
}
