import type { Clock, Timer } from '../../util/clock.js'

/** What is opened and closed again. */
export interface IdleResource {
  /** Whether somebody needs it now. */
  inUse(): boolean
  close(): void
}

const FIRST_MS = 2_000
const LONGEST_MS = 60_000

/**
 * Closes what nobody has used for a while. What is opened again soon after that is kept four times as long the next time, so
 * that regular users need not wait for it.
 */
export class IdleTimer {
  readonly #clock: Clock
  readonly #what: IdleResource
  #allowedMs = FIRST_MS
  #usedAtMs = 0
  #closedAtMs = -Infinity
  #timer: Timer | undefined

  constructor(clock: Clock, what: IdleResource) {
    this.#clock = clock
    this.#what = what
  }

  /** To be called with each opening. */
  opened(): void {
    if (this.#clock.now() - this.#closedAtMs < LONGEST_MS)
      this.#allowedMs = Math.min(4 * this.#allowedMs, LONGEST_MS)
    this.used()
    this.#timer ??= this.#clock.setTimer(this.#look, this.#allowedMs, false)
  }

  /** To be called when a use is over. */
  used(): void {
    this.#usedAtMs = this.#clock.now()
  }

  /** To be called when it was closed for another reason. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  readonly #look = (): void => {
    this.#timer = undefined
    if (this.#what.inUse()) this.used()
    const nowMs = this.#clock.now()
    const leftMs = this.#usedAtMs + this.#allowedMs - nowMs
    if (leftMs > 0) {
      this.#timer = this.#clock.setTimer(this.#look, leftMs, false)
      return
    }
    this.#closedAtMs = nowMs
    this.#what.close()
  }
}
