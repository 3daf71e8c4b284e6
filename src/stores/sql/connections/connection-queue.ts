import type { Clock } from '../../../util/clock.js'
import { setAbandonListener, type Delivery } from '../../../engine/delivery.js'
import { abandonedError } from '../../../engine/engine.js'
import type { SqlConnection } from './driver.js'

/** Who wants a connection. */
export interface Wish {
  readonly delivery?: Delivery | undefined
  readonly urgent?: boolean | undefined
}

/** How a wish ends. */
export interface Waiting {
  readonly take: (connection: SqlConnection) => void
  readonly refuse: (error: Error) => void
}

/** How long somebody waits, and what he is told then. */
export interface Patience {
  readonly clock: Clock
  readonly patienceMs: number
  readonly late: () => Error
}

/** Those who wait for a connection: the urgent ones first, and nobody who has given up. */
export class ConnectionQueue {
  readonly #patience: Patience
  readonly #urgent = new Set<Waiting>()
  readonly #others = new Set<Waiting>()

  constructor(patience: Patience) {
    this.#patience = patience
  }

  get size(): number {
    return this.#urgent.size + this.#others.size
  }

  /** Whose turn it is; `take` and `refuse` remove him. */
  get next(): Waiting | undefined {
    const [next] = this.#urgent.size > 0 ? this.#urgent : this.#others
    return next
  }

  add({ delivery, urgent }: Wish, { take, refuse }: Waiting): void {
    const queue = urgent ? this.#urgent : this.#others
    const leave = (): void => {
      queue.delete(waiting)
      timer.cancel()
      if (delivery) setAbandonListener(delivery, undefined)
    }
    const waiting: Waiting = {
      take(connection) {
        leave()
        take(connection)
      },
      refuse(error) {
        leave()
        refuse(error)
      },
    }
    const { clock, patienceMs, late } = this.#patience
    const timer = clock.setTimer(() => waiting.refuse(late()), patienceMs, false)
    queue.add(waiting)
    if (delivery) setAbandonListener(delivery, () => waiting.refuse(abandonedError()))
    if (delivery?.abandoned) waiting.refuse(abandonedError())
  }

  refuseAll(error: Error): void {
    for (const waiting of [...this.#urgent, ...this.#others]) waiting.refuse(error)
  }
}
