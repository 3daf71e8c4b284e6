import type { Clock, Timer } from '../../util/clock.ts'

/** A resource, such as a connection, that an {@link IdleTimer} closes when it is not in use. */
export interface IdleResource {
  inUse(): boolean
  close(): void
}

const INITIAL_TIMEOUT_MS = 2_000
const MAX_TIMEOUT_MS = 60_000

/**
 * Closes a resource after an idle timeout. If the resource is reopened within a minute of being closed, the
 * timeout is multiplied by four, up to a maximum of one minute. A resource that is used periodically thus
 * stays open.
 */
export class IdleTimer {
  readonly #clock: Clock
  readonly #resource: IdleResource
  #timeoutMs = INITIAL_TIMEOUT_MS
  #usedAtMs = 0
  #closedAtMs = -Infinity
  #timer: Timer | undefined

  constructor(clock: Clock, resource: IdleResource) {
    this.#clock = clock
    this.#resource = resource
  }

  /** Starts the timer. Call it whenever the resource is opened. */
  opened(): void {
    if (this.#clock.now() - this.#closedAtMs < MAX_TIMEOUT_MS)
      this.#timeoutMs = Math.min(4 * this.#timeoutMs, MAX_TIMEOUT_MS)
    this.used()
    this.#timer ??= this.#clock.setTimer(this.#closeIfIdle, this.#timeoutMs, false)
  }

  /** Restarts the idle period. Call it after each use of the resource. */
  used(): void {
    this.#usedAtMs = this.#clock.now()
  }

  /** Stops the timer. Call it when the resource was closed for another reason. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  readonly #closeIfIdle = (): void => {
    this.#timer = undefined
    if (this.#resource.inUse()) this.used()
    const nowMs = this.#clock.now()
    const remainingMs = this.#usedAtMs + this.#timeoutMs - nowMs
    if (remainingMs > 0) {
      this.#timer = this.#clock.setTimer(this.#closeIfIdle, remainingMs, false)
      return
    }
    this.#closedAtMs = nowMs
    this.#resource.close()
  }
}
