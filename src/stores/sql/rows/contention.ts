import { backoffMs } from '../../../util/timeouts.js'
import type { Decision } from './decision.js'

const MIN_BACKOFF_MS = 1
const MAX_BACKOFF_MS = 100

/**
 * Tracks the failed writes of one request group. A write fails for one of two reasons, which the next read
 * distinguishes:
 *
 * - The version has changed: a write conflict. Another writer made progress, and the group retries at once.
 * - The version is the same: another transaction has locked the row. The group retries with backoff.
 */
export class Contention {
  #lastVersions: string | undefined
  #conflictCount = 0
  #pauseCount = 0
  #lockedSinceMs = Infinity

  /** The number of write conflicts. Repeated failures on the same row versions count once. */
  get conflicts(): number {
    return this.#conflictCount
  }

  /**
   * The monotonic time when we first found the rows locked by another transaction, or `Infinity` if they do
   * not appear to be locked.
   */
  get lockedSinceMs(): number {
    return this.#lockedSinceMs
  }

  /** Records a failed write. Returns how long to pause before the next attempt. */
  recordFailure({ outcomes }: Decision, nowMs: number): number {
    const versions = outcomes.map(({ row }) => row?.version).join()
    if (versions === this.#lastVersions) {
      this.#lockedSinceMs = Math.min(this.#lockedSinceMs, nowMs)
      return backoffMs(this.#pauseCount++, MIN_BACKOFF_MS, MAX_BACKOFF_MS)
    }
    this.#lastVersions = versions
    this.#conflictCount++
    this.#pauseCount = 0
    this.#lockedSinceMs = Infinity
    return 0
  }
}
