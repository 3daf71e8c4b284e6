import { errorMonitor } from 'node:events'
import { systemClock } from '../../../../util/clock.js'
import { isLoginRefusal, connectionErrorOf } from '../errors.js'
import { withAdvice } from './advice.js'

/** The part of a client that is needed here. */
interface ErrorEmitter {
  on(event: string | symbol, listener: (error: unknown) => void): unknown
}

/** Clients try to connect every few seconds: what is older may be over. */
const MAX_AGE_MS = 15_000
/** What follows upon the reason, and does not tell it. */
const UNINFORMATIVE = /Connection is closed\.$|^None of the sentinels are available$/

/** What went wrong last between a client and its servers. */
export class LastErrorTracker {
  #error: Error | undefined
  #recordedAtMs = -Infinity
  #wasReady = false
  readonly #loginListeners = new Set<(error: Error) => void>()

  /** With what to do about it, and the client's own error as the cause. Undefined: nothing, or long ago. */
  get error(): Error | undefined {
    return systemClock.now() - this.#recordedAtMs < MAX_AGE_MS ? this.#error : undefined
  }

  record(error: unknown): void {
    const connectionError = connectionErrorOf(error)
    if (UNINFORMATIVE.test(connectionError.message) && this.error !== undefined) return
    const message = withAdvice(connectionError.message)
    const cause = connectionError.cause ?? connectionError
    this.#error = message === connectionError.message ? connectionError : new Error(message, { cause })
    this.#recordedAtMs = systemClock.now()
    for (const listener of this.#loginListeners) this.#reportLogin(listener)
  }

  /** Records that the client has been ready, so its password was accepted once. */
  markReady(): void {
    this.#wasReady = true
  }

  /** Implements `ClientPort.onLoginRefused`. An earlier refusal counts only while the client `isWaiting`. */
  onLoginRefused(listener: (error: Error) => void, isWaiting: boolean): () => void {
    this.#loginListeners.add(listener)
    if (isWaiting) this.#reportLogin(listener)
    return () => this.#loginListeners.delete(listener)
  }

  #reportLogin(listener: (error: Error) => void): void {
    const { error } = this
    if (!this.#wasReady && error !== undefined && isLoginRefusal(error)) listener(error)
  }
}

const trackers = new WeakMap<ErrorEmitter, LastErrorTracker>()

/**
 * The last trouble of a client, by its errors and by the events that tell of those of its nodes. However many ask, it
 * gets one listener each, which stays; the monitor is not taken for an error handler, on which the client's behaviour depends.
 */
export function errorTrackerOf(client: ErrorEmitter, nodeErrorEvents: readonly string[]): LastErrorTracker {
  let tracker = trackers.get(client)
  if (tracker === undefined) {
    const created = new LastErrorTracker()
    const record = (error: unknown): void => {
      created.record(error)
    }
    for (const event of [errorMonitor, ...nodeErrorEvents]) client.on(event, record)
    client.on('ready', () => created.markReady())
    trackers.set(client, created)
    tracker = created
  }
  return tracker
}
