import { errorMonitor } from 'node:events'
import { systemClock } from '../../../../util/clock.js'
import { isLoginRefusal, obstacleFrom } from '../errors.js'
import { advised } from './advice.js'

/** The part of a client that is needed here. */
interface Emitter {
  on(event: string | symbol, listener: (error: unknown) => void): unknown
}

/** Clients try to connect every few seconds: what is older may be over. */
const TOLD_FOR_MS = 15_000
/** What follows upon the reason, and does not tell it. */
const HOLLOW = /Connection is closed\.$|^None of the sentinels are available$/

/** What went wrong last between a client and its servers. */
export class LastTrouble {
  #error: Error | undefined
  #atMs = -Infinity
  #wasReady = false
  readonly #loginListeners = new Set<(error: Error) => void>()

  /** With what to do about it, and the client's own error as the cause. Undefined: nothing, or long ago. */
  get error(): Error | undefined {
    return systemClock.now() - this.#atMs < TOLD_FOR_MS ? this.#error : undefined
  }

  note(error: unknown): void {
    const obstacle = obstacleFrom(error)
    if (HOLLOW.test(obstacle.message) && this.error !== undefined) return
    const message = advised(obstacle.message)
    const cause = obstacle.cause ?? obstacle
    this.#error = message === obstacle.message ? obstacle : new Error(message, { cause })
    this.#atMs = systemClock.now()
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

const troubles = new WeakMap<Emitter, LastTrouble>()

/**
 * The last trouble of a client, by its errors and by the events that tell of those of its nodes. However many ask, it
 * gets one listener each, which stays; the monitor is not taken for an error handler, on which the client's behaviour depends.
 */
export function lastTroubleOf(client: Emitter, ofNodes: readonly string[]): LastTrouble {
  let trouble = troubles.get(client)
  if (trouble === undefined) {
    const noted = new LastTrouble()
    const note = (error: unknown): void => {
      noted.note(error)
    }
    for (const event of [errorMonitor, ...ofNodes]) client.on(event, note)
    client.on('ready', () => noted.markReady())
    troubles.set(client, noted)
    trouble = noted
  }
  return trouble
}
