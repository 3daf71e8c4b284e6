import { abandon, EngineError, type Delivery } from '../../engine/engine.js'
import { isLoginRefusal } from './clients/errors.js'
import type { ClientAdapter } from './clients/adapter.js'

/**
 * Fails operations immediately if the server rejects the password of a client that has never been ready,
 * which indicates a configuration error. Later rejections are retried, since a password rotation may be in
 * progress.
 */
export class FirstLoginGuard {
  readonly #adapter: ClientAdapter
  readonly #watchedDeliveries = new Set<Delivery>()
  /** Whether any operation has succeeded. */
  #loginAccepted = false

  constructor(adapter: ClientAdapter) {
    this.#adapter = adapter
  }

  /**
   * Whether an operation must be run through {@link watch} to detect a rejected password. That is the case
   * until the first operation succeeds, unless this operation is already running through `watch`.
   */
  mustWatch(delivery: Delivery): boolean {
    return !this.#loginAccepted && !this.#watchedDeliveries.has(delivery)
  }

  /** Runs `execute`, but rejects early if the server rejects the password. */
  async watch<R>(delivery: Delivery, execute: () => Promise<R>): Promise<R> {
    this.#watchedDeliveries.add(delivery)
    // Start the operation first: some clients reconnect only while an operation is waiting.
    const execution = execute()
    let stop: (() => void) | undefined
    const refused = new Promise<never>((_resolve, reject) => {
      stop = this.#adapter.onLoginRefused?.((error) => {
        if (this.#loginAccepted) return
        const outcome = delivery.sends === 0 ? 'not-applied' : 'unknown'
        reject(new EngineError(error.message, { kind: 'refused', outcome, cause: error.cause ?? error }))
        abandon(delivery)
      })
    })
    try {
      const reply = await Promise.race([refused, execution])
      this.#loginAccepted = true
      return reply
    } catch (error) {
      // Some clients report that they are ready without having authenticated, so the command itself is
      // refused.
      if (this.#loginAccepted || !(error instanceof EngineError) || !isLoginRefusal(error)) throw error
      throw new EngineError(error.message, { kind: 'refused', outcome: error.outcome, cause: error.cause })
    } finally {
      this.#watchedDeliveries.delete(delivery)
      stop?.()
    }
  }
}
