/**
 * Counts the callers of a queue by their `pollInterval`, so that finding the shortest needs no search of the callers.
 * An undefined interval stands for the default.
 */
export class PollIntervals {
  readonly #callerCounts = new Map<number | undefined, number>()

  /** Returns true if no other caller has this interval. */
  add(pollMs: number | undefined): boolean {
    const count = this.#callerCounts.get(pollMs) ?? 0
    this.#callerCounts.set(pollMs, count + 1)
    return count === 0
  }

  remove(pollMs: number | undefined): void {
    const count = this.#callerCounts.get(pollMs) ?? 0
    if (count > 1) this.#callerCounts.set(pollMs, count - 1)
    else this.#callerCounts.delete(pollMs)
  }

  get includesDefault(): boolean {
    return this.#callerCounts.has(undefined)
  }

  /** The shortest interval that a caller has set, or `Infinity`. */
  get shortestMs(): number {
    let shortestMs = Infinity
    for (const pollMs of this.#callerCounts.keys()) shortestMs = Math.min(shortestMs, pollMs ?? Infinity)
    return shortestMs
  }
}
