import type { Clock } from '../../../util/clock.ts'
import type { RowId } from '../dialects/dialect.ts'

/** Describes a pending write that needs to block on the server until a row lock is free. */
export interface RowLockWaitRequest {
  readonly id: RowId
  readonly isRenewal: boolean
  /**
   * Whether the row stores a lock with several holders. Each holder may lock the row in a `confirm()`
   * transaction, so the row can stay locked without a break.
   */
  readonly isShared: boolean
}

/** Waiting for a busy row only saves time, so it must not displace other waits. */
export function withoutPriority(id: RowId): RowLockWaitRequest {
  return { id, isRenewal: false, isShared: false }
}

const MAX_WAIT_MS = 5_000
/**
 * The maximum time to block on a row lock if the pool has only one connection. It is short because blocking
 * delays all other statements.
 */
const SINGLE_CONNECTION_WAIT_MS = 200
const SINGLE_CONNECTION_COOLDOWN_MS = 2_000
/**
 * How long the right to block on a row lock is reserved. Only one write may block at a time. When a write is
 * refused for that reason, lower-priority writes are refused for this long too, so that they cannot overtake
 * it before it retries.
 */
const PRIORITY_RESERVATION_MS = 1_500
/** After a wait for a row lock has failed, further waits for that row have low priority for this long. */
const LOW_PRIORITY_DURATION_MS = 60_000

/**
 * Decides which pending write may block on the server until a row lock is free. Blocking is sometimes
 * necessary: consecutive `confirm()` transactions can keep a row locked continuously, so a writer that only
 * retries would starve.
 *
 * Only one write blocks at a time, because blocking occupies a connection. If a write fails to get its row
 * lock, later attempts on that row are delayed and get the lowest priority.
 */
export class LockWaits {
  /** The maximum time that a statement may block on a row lock. */
  readonly waitMs: number
  readonly #clock: Clock
  readonly #cooldownMs: number
  /** For each row whose last wait failed, the earliest time at which another wait may start. */
  readonly #retryAtMsByRowId = new Map<RowId, number>()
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
   * Calls `wait`, which blocks on a row lock, if `candidate` may block now. Otherwise returns undefined.
   * `wait` must resolve to `contended` if it fails.
   */
  tryWait<T>(
    candidate: RowLockWaitRequest,
    wait: () => Promise<T | 'contended'>,
  ): Promise<T | 'contended'> | undefined {
    const nowMs = this.#clock.now()
    for (const [id, retryAtMs] of this.#retryAtMsByRowId)
      if (retryAtMs + LOW_PRIORITY_DURATION_MS < nowMs) this.#retryAtMsByRowId.delete(id)
    const { id, isRenewal, isShared } = candidate
    const retryAtMs = this.#retryAtMsByRowId.get(id)
    if (retryAtMs !== undefined && nowMs < retryAtMs) return undefined
    const priority = (retryAtMs === undefined ? 4 : 0) + (isShared ? 2 : 0) + (isRenewal ? 1 : 0)
    if (priority < this.#reservedPriority.rank && nowMs < this.#reservedPriority.untilMs) return undefined
    const canWaitNow = this.#currentRowId === undefined && nowMs >= this.#cooldownEndMs
    this.#reservedPriority = {
      rank: priority,
      untilMs: canWaitNow ? -Infinity : nowMs + PRIORITY_RESERVATION_MS,
    }
    return canWaitNow ? this.#run(id, wait) : undefined
  }

  async #run<T>(id: RowId, wait: () => Promise<T | 'contended'>): Promise<T | 'contended'> {
    const startedAtMs = this.#clock.now()
    this.#currentRowId = id
    let result: T | 'contended' = 'contended'
    try {
      result = await wait()
      return result
    } finally {
      const nowMs = this.#clock.now()
      this.#currentRowId = undefined
      if (result === 'contended') {
        this.#retryAtMsByRowId.set(id, nowMs + (nowMs - startedAtMs))
        this.#cooldownEndMs = nowMs + this.#cooldownMs
      } else this.#retryAtMsByRowId.delete(id)
    }
  }
}
