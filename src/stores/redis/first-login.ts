import { abandon, EngineError, type Delivery } from '../../engine/engine.ts'
import { isLoginRefusal } from './clients/errors.ts'
import type { ClientAdapter } from './clients/adapter.ts'

/**
 * Fails operations immediately if the server rejects the password of a client that has never been ready,
 * which indicates a configuration error. Later rejections are retried, since a password rotation may be in
 * progress.
 */
export class FirstLoginGuard {
  readonly #adapter: ClientAdapter
  readonly #watchedDeliveries = new Set<Delivery>()
  /** Whether `connect()` or any operation has succeeded. */
  #loginAccepted: boolean

  constructor(adapter: ClientAdapter, loginAccepted = false) {
    this.#adapter = adapter
    this.#loginAccepted = loginAccepted
  }

  /** The server's rejection of the password, while it keeps the client from reconnecting. */
  get laterRefusal(): EngineError | undefined {
    const { lastError, readiness, cluster } = this.#adapter
    // A cluster client may be ready although a node refuses it.
    if (readiness === 'ready' && !cluster) return undefined
    if (lastError === undefined || !isLoginRefusal(lastError)) return undefined
    return new EngineError(lastError.message, { kind: 'unavailable', outcome: 'not-applied' })
  }

  /**
   * Whether the operation must run through {@link watch}, which detects a rejected password. Returns false
   * once any operation has succeeded, and for an operation that is already running inside `watch`.
   */
  mustWatch(delivery: Delivery): boolean {
    return !this.#loginAccepted && !this.#watchedDeliveries.has(delivery)
  }

  /** Runs `execute`, but rejects early if the server rejects the password. */
  async watch<R>(delivery: Delivery, execute: () => Promise<R>): Promise<R> {
    this.#watchedDeliveries.add(delivery)
    // Start the operation first: some clients reconnect only while an operation is waiting.
    const execution = execute()
    let stopListening: (() => void) | undefined
    const loginRefusal = new Promise<never>((_resolve, reject) => {
      stopListening = this.#adapter.onLoginRefused?.((error) => {
        if (this.#loginAccepted) return
        const outcome = delivery.sends === 0 ? 'not-applied' : 'unknown'
        reject(new EngineError(error.message, { kind: 'refused', outcome, cause: error.cause ?? error }))
        abandon(delivery)
      })
    })
    try {
      const reply = await Promise.race([loginRefusal, execution])
      this.#loginAccepted = true
      return reply
    } catch (error) {
      // Some clients report that they are ready although authentication failed. The login error then arrives
      // as the reply to the operation's command, so convert it to a `refused` error here.
      if (this.#loginAccepted || !(error instanceof EngineError) || !isLoginRefusal(error)) throw error
      throw new EngineError(error.message, { kind: 'refused', outcome: error.outcome, cause: error.cause })
    } finally {
      this.#watchedDeliveries.delete(delivery)
      stopListening?.()
    }
  }
}
