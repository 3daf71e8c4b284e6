import { errorMonitor } from 'node:events'
import { systemClock } from '../../../../util/clock.ts'
import { isConnectionRefusal, isLoginRefusal, connectionErrorOf } from '../errors.ts'
import { withAdvice } from './advice.ts'

interface ErrorEmitter {
  on(event: string | symbol, listener: (error: unknown) => void): unknown
}

/**
 * How long a connection error is remembered. Clients retry every few seconds, so an older error has probably
 * been resolved.
 */
const MAX_ERROR_AGE_MS = 15_000
/**
 * Matches generic errors that clients emit after a more specific one. They do not say why the connection
 * failed, so they must not replace the recorded error.
 */
const UNINFORMATIVE_ERROR_PATTERN = /Connection is closed\.$|^None of the sentinels are available$/
/** Matches the errors that follow a server's refusal, since it then closes the connection. They must not replace it. */
const AFTER_REFUSAL_PATTERN = /EPIPE|ECONNRESET|Socket closed unexpectedly|^timed out/

/** Remembers a client's most recent connection error, so that error messages can include it. */
export class LastErrorTracker {
  /** How many errors the client has reported. */
  count = 0
  #error: Error | undefined
  #recordedAtMs = -Infinity
  #wasReady = false
  #isRefused = false
  readonly #loginListeners = new Set<(error: Error) => void>()

  /** The most recent error, with advice appended, or undefined if there was none recently. */
  get error(): Error | undefined {
    return systemClock.now() - this.#recordedAtMs < MAX_ERROR_AGE_MS ? this.#error : undefined
  }

  /** Records a connection error, and notifies the login listeners if it is a rejected password. */
  record(error: unknown): void {
    this.count += 1
    const connectionError = connectionErrorOf(error)
    if (UNINFORMATIVE_ERROR_PATTERN.test(connectionError.message) && this.error !== undefined) return
    if (this.#isRefused && AFTER_REFUSAL_PATTERN.test(connectionError.message) && this.error !== undefined)
      return
    this.#isRefused = isConnectionRefusal(connectionError)
    const message = withAdvice(connectionError.message)
    const cause = connectionError.cause ?? connectionError
    this.#error = message === connectionError.message ? connectionError : new Error(message, { cause })
    this.#recordedAtMs = systemClock.now()
    for (const listener of this.#loginListeners) this.#reportLoginRefusal(listener)
  }

  /** Records that the client has become ready, which shows that the server accepted its password. */
  markReady(): void {
    this.#wasReady = true
    this.#isRefused = false
  }

  /**
   * Calls `listener` when the server rejects the password of a client that has never been ready. If the
   * client is still connecting (`isWaiting`), a rejection that was recorded earlier is reported immediately.
   * Returns a function that removes the listener.
   */
  onLoginRefused(listener: (error: Error) => void, isWaiting: boolean): () => void {
    this.#loginListeners.add(listener)
    if (isWaiting) this.#reportLoginRefusal(listener)
    return () => this.#loginListeners.delete(listener)
  }

  #reportLoginRefusal(listener: (error: Error) => void): void {
    const { error } = this
    if (!this.#wasReady && error !== undefined && isLoginRefusal(error)) listener(error)
  }
}

const trackers = new WeakMap<ErrorEmitter, LastErrorTracker>()

/**
 * Returns the client's shared error tracker. The first call adds permanent listeners for the client's errors
 * and for `nodeErrorEvents`. It uses `errorMonitor`, because an `error` listener would change how the client
 * handles errors.
 */
export function errorTrackerOf(client: ErrorEmitter, nodeErrorEvents: readonly string[]): LastErrorTracker {
  return trackers.getOrInsertComputed(client, () => {
    const tracker = new LastErrorTracker()
    for (const event of [errorMonitor, ...nodeErrorEvents]) client.on(event, (error) => tracker.record(error))
    client.on('ready', () => tracker.markReady())
    return tracker
  })
}
