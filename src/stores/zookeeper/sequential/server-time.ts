import type { Clock } from '../../../util/clock.ts'
import type { SessionManager } from './session-manager.ts'

/** How long a reading serves. It bounds the error after a change of leader, or after this machine has slept. */
const MAX_AGE_MS = 60_000

/** Estimates the server's time, on which clients with different clocks agree. Reading it costs a write. */
export class ServerTime {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  #reading: { readonly serverMs: number; readonly atMs: number } | undefined
  #pendingRead: Promise<void> | undefined

  constructor(clock: Clock, sessions: SessionManager) {
    this.#clock = clock
    this.#sessions = sessions
  }

  /** Returns epoch milliseconds, or undefined if there is no recent reading. */
  estimate(): number | undefined {
    if (this.#reading === undefined) return undefined
    const ageMs = this.#clock.now() - this.#reading.atMs
    return ageMs < MAX_AGE_MS ? Math.floor(this.#reading.serverMs + ageMs) : undefined
  }

  /** Takes a reading. Concurrent callers share it. */
  read(): Promise<void> {
    this.#pendingRead ??= this.#sessions.current
      .readClock()
      .then((serverMs) => {
        this.#reading = { serverMs, atMs: this.#clock.now() }
      })
      .finally(() => {
        this.#pendingRead = undefined
      })
    return this.#pendingRead
  }
}
