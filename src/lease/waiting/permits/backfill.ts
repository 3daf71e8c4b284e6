/** A grant that can notify a queue when it is released or lost. */
export interface ObservableGrant {
  /** Calls `listener` when the holder starts to release the lock or permits, or loses them. */
  onceEnded(listener: () => void): void
}

/**
 * Keeps the order within a process, where a small request may pass a blocked larger one, while the larger one
 * has a reservation. Small requests borrow the reserved permits in rounds. The large request tries again after
 * each round, so borrowing delays it by at most one hold.
 */
export class Backfill<W> {
  readonly #borrowers = new Set<W>()
  /** Whether the large request's latest attempt began after the last round, and whether it was refused. */
  #headAttempt: 'outdated' | 'in flight' | 'refused' = 'outdated'

  get canStart(): boolean {
    return this.#headAttempt === 'refused'
  }

  add(waiter: W): void {
    this.#borrowers.add(waiter)
    this.#headAttempt = 'outdated'
  }

  has(waiter: W): boolean {
    return this.#borrowers.has(waiter)
  }

  /** Records that a caller got no permits or has returned them. Returns true if that ends the round. */
  remove(waiter: W): boolean {
    return this.#borrowers.delete(waiter) && this.#borrowers.size === 0
  }

  recordHeadAttempt(): void {
    this.#headAttempt = this.#borrowers.size === 0 ? 'in flight' : 'outdated'
  }

  recordHeadRefusal(): void {
    if (this.#headAttempt === 'in flight') this.#headAttempt = 'refused'
  }

  /** Forgets the borrowers, because one that never releases would prevent all further rounds. */
  reset(): void {
    this.#borrowers.clear()
    this.#headAttempt = 'outdated'
  }
}
