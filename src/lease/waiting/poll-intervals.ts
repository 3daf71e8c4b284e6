import { DEFAULT_MAX_POLL_MS } from './poll-schedule.js'

/** Counts the callers of a queue by their explicit `pollInterval`, so that finding the shortest needs no search of the callers. */
export class PollIntervals {
  readonly #callerCounts = new Map<number, number>()

  /** Returns true if no other caller has this interval. */
  add(pollMs: number): boolean {
    const count = this.#callerCounts.get(pollMs) ?? 0
    this.#callerCounts.set(pollMs, count + 1)
    return count === 0
  }

  remove(pollMs: number): void {
    const count = this.#callerCounts.get(pollMs) ?? 0
    if (count > 1) this.#callerCounts.set(pollMs, count - 1)
    else this.#callerCounts.delete(pollMs)
  }

  /** Returns undefined if no caller has set an interval. */
  shortestMs(headPollMs: number = DEFAULT_MAX_POLL_MS): number | undefined {
    return this.#callerCounts.size === 0 ? undefined : Math.min(headPollMs, ...this.#callerCounts.keys())
  }
}
