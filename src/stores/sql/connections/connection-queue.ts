import type { Clock } from '../../../util/clock.ts'
import { setReplyTimer } from '../../../util/timeouts.ts'
import type { Delivery } from '../../../engine/delivery.ts'
import { abandonedError } from '../../../engine/engine.ts'
import type { SqlConnection } from './driver.ts'

/**
 * A request for a pooled connection. Those with priority are served first. The request is cancelled if the
 * caller gives up on the operation that `delivery` tracks.
 */
export interface ConnectionRequest {
  readonly delivery?: Delivery | undefined
  readonly hasPriority?: boolean | undefined
  /** Replaces the pool's limit and clock, also for the logins that this request waits for. */
  readonly wait?: ConnectionWait | undefined
}

/** How long a request may wait for a connection, and whether it keeps the process alive meanwhile. */
export interface ConnectionWait {
  readonly clock: Clock
  readonly timeoutMs: number
  readonly keepAlive?: boolean
  /** If set, the request waits this long, and `timeoutMs` applies only to each login and statement. */
  readonly totalMs?: number
}

/** The callbacks that settle a request for a connection. */
export interface ConnectionWaiter extends Pick<ConnectionRequest, 'wait'> {
  readonly take: (connection: SqlConnection) => void
  readonly reject: (error: Error) => void
}

/** The options of the queue: how long a request may wait for a connection, and the error for a timeout. */
export interface QueueOptions extends ConnectionWait {
  readonly timeoutError: (timeoutMs: number) => Error
}

/** The requests that wait for a connection, those with priority first. A request leaves when it times out or is abandoned. */
export class ConnectionQueue {
  readonly #options: QueueOptions
  readonly #priorityWaiters = new Set<ConnectionWaiter>()
  readonly #normalWaiters = new Set<ConnectionWaiter>()

  constructor(options: QueueOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#priorityWaiters.size + this.#normalWaiters.size
  }

  /** The first waiter. Calling its `take` or `reject` removes it from the queue. */
  get next(): ConnectionWaiter | undefined {
    if (this.size === 0) return undefined
    const [next] = this.#priorityWaiters.size > 0 ? this.#priorityWaiters : this.#normalWaiters
    return next
  }

  add({ delivery, hasPriority, wait }: ConnectionRequest, { take, reject }: ConnectionWaiter): void {
    const queue = hasPriority ? this.#priorityWaiters : this.#normalWaiters
    const leaveQueue = (): void => {
      queue.delete(waiter)
      timer.cancel()
      if (delivery) delivery.onAbandon = undefined
    }
    const waiter: ConnectionWaiter = {
      wait,
      take(connection) {
        leaveQueue()
        take(connection)
      },
      reject(error) {
        leaveQueue()
        reject(error)
      },
    }
    const { clock, timeoutMs, totalMs = timeoutMs, keepAlive = false } = wait ?? this.#options
    const onTimeout = (): void => waiter.reject(this.#options.timeoutError(totalMs))
    const timer = setReplyTimer(onTimeout, totalMs, { clock, keepAlive })
    queue.add(waiter)
    if (delivery) delivery.onAbandon = () => waiter.reject(abandonedError())
    if (delivery?.abandoned) waiter.reject(abandonedError())
  }

  rejectAll(error: Error): void {
    for (const waiter of [...this.#priorityWaiters, ...this.#normalWaiters]) waiter.reject(error)
  }
}
