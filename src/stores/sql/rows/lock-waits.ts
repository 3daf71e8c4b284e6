import type { Clock } from '../../../util/clock.js'
import type { RowId } from '../dialects/dialect.js'

/** A request group that wants to wait on the server for a row lock. */
export interface WaitCandidate {
  readonly id: RowId
  readonly isRenewal: boolean
  /** Whether the row has several holders, whose transactions are likely to overlap. */
  readonly isShared: boolean
}

const MAX_WAIT_MS = 5_000
/**
 * The longest row-lock wait if there is only one connection. The wait delays all other statements, so it is short, and
 * a long cooldown follows a failure.
 */
const SINGLE_CONNECTION_WAIT_MS = 200
const SINGLE_CONNECTION_COOLDOWN_MS = 2_000
/**
 * How long a request group that was not allowed to wait keeps its priority. This covers the pause before its operation
 * is retried.
 */
const PRIORITY_MS = 1_500
/** How long a row counts as stalled after a wait for it has failed. */
const STALLED_MS = 60_000

/**
 * Decides which request group may wait in the server's queue for a row lock. Back-to-back `confirm()` transactions
 * can keep a row locked without a gap, and then only a writer in that queue gets the lock. A wait occupies a
 * connection, so only one runs at a time. A row whose wait has failed counts as stalled: it backs off and gets the
 * lowest priority.
 */
export class LockWaits {
  /** How long one wait may last. */
  readonly waitMs: number
  readonly #clock: Clock
  readonly #cooldownMs: number
  /** When each stalled row may be waited for again. */
  readonly #stalledUntilMs = new Map<RowId, number>()
  #currentRowId: RowId | undefined
  #cooldownEndMs = -Infinity
  #priority = { rank: 0, untilMs: -Infinity }

  constructor({ clock, connections, timeoutMs }: { clock: Clock; connections: number; timeoutMs: number }) {
    this.#clock = clock
    this.waitMs = Math.ceil(
      Math.min(timeoutMs / 2, connections > 1 ? MAX_WAIT_MS : SINGLE_CONNECTION_WAIT_MS),
    )
    this.#cooldownMs = connections > 1 ? 0 : SINGLE_CONNECTION_COOLDOWN_MS
  }

  isWaitingFor(id: RowId): boolean {
    return this.#currentRowId === id
  }

  /**
   * Runs `wait` if the candidate may wait now, and otherwise returns undefined. `wait` resolves to undefined if it
   * failed.
   */
  tryWait<T>(
    candidate: WaitCandidate,
    wait: () => Promise<T | undefined>,
  ): Promise<T | undefined> | undefined {
    const nowMs = this.#clock.now()
    for (const [id, retryAtMs] of this.#stalledUntilMs)
      if (retryAtMs + STALLED_MS < nowMs) this.#stalledUntilMs.delete(id)
    const { id, isRenewal, isShared } = candidate
    const retryAtMs = this.#stalledUntilMs.get(id)
    if (retryAtMs !== undefined && nowMs < retryAtMs) return undefined
    const rank = (retryAtMs === undefined ? 4 : 0) + (isShared ? 2 : 0) + (isRenewal ? 1 : 0)
    if (rank < this.#priority.rank && nowMs < this.#priority.untilMs) return undefined
    const isFree = this.#currentRowId === undefined && nowMs >= this.#cooldownEndMs
    this.#priority = { rank, untilMs: isFree ? -Infinity : nowMs + PRIORITY_MS }
    return isFree ? this.#run(id, wait) : undefined
  }

  async #run<T>(id: RowId, wait: () => Promise<T | undefined>): Promise<T | undefined> {
    const startedAtMs = this.#clock.now()
    this.#currentRowId = id
    let result: T | undefined
    try {
      result = await wait()
      return result
    } finally {
      const nowMs = this.#clock.now()
      this.#currentRowId = undefined
      if (result === undefined) {
        this.#stalledUntilMs.set(id, nowMs + (nowMs - startedAtMs))
        this.#cooldownEndMs = nowMs + this.#cooldownMs
      } else this.#stalledUntilMs.delete(id)
    }
  }
}
