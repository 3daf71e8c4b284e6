import { AsyncResource } from 'node:async_hooks'
import { setMaxListeners } from 'node:events'

/** The signal that reports the loss of a lease. Created on first access. */
export class LossSignal {
  readonly #controller = new AbortController()
  /** Runs listeners in the async context of the code that first read the signal, not in that of a timer. */
  readonly #context = new AsyncResource('HoldfastLease')
  #over = false

  constructor() {
    // Any number of tasks under a lease may listen. That is no leak: the signal is discarded with the lease.
    setMaxListeners(0, this.#controller.signal)
  }

  /** The signal exposed as `lease.signal`. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Aborts the signal because the lease is lost. */
  abort(error: Error): void {
    if (this.signal.aborted) return
    this.#context.runInAsyncScope(() => {
      this.#controller.abort(error)
    })
    this.end()
  }

  /** Destroys the async resource, so that open-handle detectors such as Jest's do not report it. */
  end(): void {
    if (this.#over) return
    this.#over = true
    this.#context.emitDestroy()
  }
}
