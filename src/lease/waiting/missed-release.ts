/** A lock's holder and remaining TTL, as reported in a reply. */
export interface ObservedHolder {
  readonly holder: string
  /** The remaining TTL, or -1 if the key has none. */
  readonly ttlMs: number
}

/**
 * Detects that a release notification was lost. If the holder disappears before its TTL ends and no
 * notification arrived, one was lost. A later disappearance proves nothing, because expiry sends no
 * notification.
 */
export class MissedReleaseDetector {
  #holderClientId: string | undefined
  #expiresAtMs = -Infinity

  /** Records the current holder. A notification is expected when that holder releases the lock. */
  expect({ holder, ttlMs }: ObservedHolder, nowMs: number): void {
    this.#holderClientId = clientIdOf(holder)
    this.#expiresAtMs = ttlMs < 0 ? Infinity : nowMs + ttlMs
  }

  /**
   * Records a holder in this process, with its owner ID if known. Its TTL is ignored, or callers with short leases would
   * take each lost notification for an expiry. A lease that does expire costs one needless check.
   */
  expectLocal(holder: string | undefined): void {
    this.#holderClientId = holder === undefined ? undefined : clientIdOf(holder)
    this.#expiresAtMs = Infinity
  }

  /** Stops expecting a release notification. Called when one has arrived, or when the holder is unknown. */
  reset(): void {
    this.#expiresAtMs = -Infinity
  }

  /**
   * Whether the previous holder released the lock without a notification arriving. `holder` is the lock's
   * current owner ID, or undefined if the lock is free.
   */
  wasMissed(nowMs: number, holder: string | undefined): boolean {
    if (nowMs >= this.#expiresAtMs) return false
    if (holder === undefined) return true
    // Ignore a new holder from the same client, because a hand-off within one process sends no notification.
    return this.#holderClientId !== undefined && clientIdOf(holder) !== this.#holderClientId
  }
}

function clientIdOf(owner: string): string {
  return owner.slice(0, owner.lastIndexOf(':'))
}
