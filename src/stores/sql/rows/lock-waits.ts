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
 * When a request group is turned away because another wait is running, lower-priority groups may not start a
 * wait for this long. That gives the group time to retry.
 */
const PRIORITY_HOLD_MS = 1_500
/** After a wait for a row lock has failed, further waits for that row have low priority for this long. */
const STALL_PENALTY_MS = 60_000

/**
 * Decides which request group may block on the server until a row lock is free. Blocking is sometimes
 * necessary: consecutive `confirm()` transactions can keep a row locked continuously, so a writer that only
 * retries would starve.
 *
 * Only one group blocks at a time, because blocking occupies a connection. After a failed wait, the row is
 * considered stalled, and further waits for it are delayed and get the lowest priority.
 */
export class LockWaits {
  /** How long one wait may last. */
  readonly waitMs: number
  readonly #clock: Clock
  readonly #cooldownMs: number
  /** For each row whose last wait failed, the earliest time at which another wait may start. */
  readonly #stalledUntilMs = new Map<RowId, number>()
  #currentRowId: RowId | undefined
  #cooldownEndMs = -Infinity
  #reservedPriority = { rank: 0, untilMs: -Infinity }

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
   * Calls `wait` if this request group is allowed to block on its row lock now. Otherwise returns undefined.
   * The `wait` callback must resolve to undefined to report a failure.
   */
  tryWait<T>(
    candidate: WaitCandidate,
    wait: () => Promise<T | undefined>,
  ): Promise<T | undefined> | undefined {
    const nowMs = this.#clock.now()
    for (const [id, retryAtMs] of this.#stalledUntilMs)
      if (retryAtMs + STALL_PENALTY_MS < nowMs) this.#stalledUntilMs.delete(id)
    const { id, isRenewal, isShared } = candidate
    const retryAtMs = this.#stalledUntilMs.get(id)
    if (retryAtMs !== undefined && nowMs < retryAtMs) return undefined
    const rank = (retryAtMs === undefined ? 4 : 0) + (isShared ? 2 : 0) + (isRenewal ? 1 : 0)
    if (rank < this.#reservedPriority.rank && nowMs < this.#reservedPriority.untilMs) return undefined
    const canWaitNow = this.#currentRowId === undefined && nowMs >= this.#cooldownEndMs
    this.#reservedPriority = { rank, untilMs: canWaitNow ? -Infinity : nowMs + PRIORITY_HOLD_MS }
    return canWaitNow ? this.#run(id, wait) : undefined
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
