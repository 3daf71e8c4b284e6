/** How many locks a group has commands in flight for. */
const MAX_IN_FLIGHT = 100

/**
 * Limits the commands that a large group has in flight. Each command has its own deadline, so thousands that are sent at
 * once would time out while they queue for a connection. After a failure the rest start at once: otherwise an outage
 * would cost one timeout for every hundred members.
 */
export class Pacer {
  readonly #queue: { readonly locks: number; readonly start: () => void }[] = []
  #next = 0
  #inFlight = 0
  #limit = MAX_IN_FLIGHT

  /** Runs a task for so many locks, in the same turn if there is room. `failed` recognises a failure that resolves. */
  run<R>(task: () => Promise<R>, locks = 1, failed?: (result: R) => boolean): Promise<R> {
    const tracked = async (): Promise<R> => {
      let succeeded = false
      try {
        const result = await task()
        succeeded = failed?.(result) !== true
        return result
      } finally {
        if (!succeeded) this.#limit = Infinity
        this.#inFlight -= locks
        this.#startWaiting()
      }
    }
    return new Promise((resolve, reject) => {
      this.#queue.push({ locks, start: () => void tracked().then(resolve, reject) })
      this.#startWaiting()
    })
  }

  #startWaiting(): void {
    for (let next = this.#queue[this.#next]; next !== undefined; next = this.#queue[this.#next]) {
      if (this.#inFlight > 0 && this.#inFlight + next.locks > this.#limit) return
      this.#next += 1
      this.#inFlight += next.locks
      next.start()
    }
  }
}

/** Like `items.map(task)`, with the limit of a {@link Pacer}. */
export function paced<T, R>(
  items: readonly T[],
  task: (item: T) => Promise<R>,
  failed?: (result: R) => boolean,
): Promise<R>[] {
  if (items.length <= MAX_IN_FLIGHT) return items.map(task)
  const pacer = new Pacer()
  return items.map((item) => pacer.run(() => task(item), 1, failed))
}
