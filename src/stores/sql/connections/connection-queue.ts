import type { Clock } from '../../../util/clock.js'
import { setAbandonListener, type Delivery } from '../../../engine/delivery.js'
import { abandonedError } from '../../../engine/engine.js'
import type { SqlConnection } from './driver.js'

/** Who wants a connection. */
export interface ConnectionRequest {
  readonly delivery?: Delivery | undefined
  readonly urgent?: boolean | undefined
}

/** How a wish ends. */
export interface ConnectionWaiter {
  readonly take: (connection: SqlConnection) => void
  readonly reject: (error: Error) => void
}

/** How long somebody waits, and what he is told then. */
export interface QueueOptions {
  readonly clock: Clock
  readonly timeoutMs: number
  readonly timeoutError: () => Error
}

/** Those who wait for a connection: the urgent ones first, and nobody who has given up. */
export class ConnectionQueue {
  readonly #options: QueueOptions
  readonly #urgent = new Set<ConnectionWaiter>()
  readonly #others = new Set<ConnectionWaiter>()

  constructor(options: QueueOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#urgent.size + this.#others.size
  }

  /** Whose turn it is; `take` and `refuse` remove him. */
  get next(): ConnectionWaiter | undefined {
    const [next] = this.#urgent.size > 0 ? this.#urgent : this.#others
    return next
  }

  add({ delivery, urgent }: ConnectionRequest, { take, reject }: ConnectionWaiter): void {
    const queue = urgent ? this.#urgent : this.#others
    const leave = (): void => {
      queue.delete(waiter)
      timer.cancel()
      if (delivery) setAbandonListener(delivery, undefined)
    }
    const waiter: ConnectionWaiter = {
      take(connection) {
        leave()
        take(connection)
      },
      reject(error) {
        leave()
        reject(error)
      },
    }
    const { clock, timeoutMs, timeoutError } = this.#options
    const timer = clock.setTimer(() => waiter.reject(timeoutError()), timeoutMs, false)
    queue.add(waiter)
    if (delivery) setAbandonListener(delivery, () => waiter.reject(abandonedError()))
    if (delivery?.abandoned) waiter.reject(abandonedError())
  }

  rejectAll(error: Error): void {
    for (const waiter of [...this.#urgent, ...this.#others]) waiter.reject(error)
  }
}
