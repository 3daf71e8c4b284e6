/** Who holds a lock, and for how long at most if nobody renews it. */
export interface SeenHolder {
  readonly holder: string
  /** -1: the key has no TTL. */
  readonly ttlMs: number
}

/**
 * Detects a release whose message never arrived. Expiry publishes no message, so a holder's disappearance
 * counts only before its last known TTL runs out.
 */
export class MissedRelease {
  #process = ''
  #untilMs = -Infinity

  /** Records a holder whose release should produce a message. */
  expect({ holder, ttlMs }: SeenHolder, nowMs: number): void {
    this.#process = processOf(holder)
    this.#untilMs = ttlMs < 0 ? Infinity : nowMs + ttlMs
  }

  /** Clears the expectation, after a message or when the holder is unknown. */
  forget(): void {
    this.#untilMs = -Infinity
  }

  /** Whether the expected holder's release was missed. `holder` is the current holder, if any. */
  isProven(nowMs: number, holder: string | undefined): boolean {
    // A hand-off within one process publishes no message.
    return nowMs < this.#untilMs && (holder === undefined || processOf(holder) !== this.#process)
  }
}

function processOf(owner: string): string {
  return owner.slice(0, owner.lastIndexOf(':'))
}
