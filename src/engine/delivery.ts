/**
 * What became of one operation on its way: the engine writes how often and when it was sent, the caller
 * writes that nobody waits for it any more.
 */
export interface Delivery {
  /** Set by the caller. From then on the engine never sends this operation (again). */
  abandoned: boolean
  /** Set by the engine while it waits for a connection; called by whoever abandons, so that nothing is left waiting. */
  onAbandon: (() => void) | undefined
  /** How often it was sent. */
  sends: number
  /**
   * Monotonic milliseconds right before the first and the last sending; 0 before any. Of what is done in several steps, that of
   * the write which proves the result: the holder's deadline counts from there.
   */
  firstSentAtMs: number
  lastSentAtMs: number
  /** True only if it is certain that the engine got this operation at most once. */
  once: boolean
}

/** A delivery before its first sending. */
export function newDelivery(): Delivery {
  return {
    abandoned: false,
    onAbandon: undefined,
    sends: 0,
    firstSentAtMs: 0,
    lastSentAtMs: 0,
    once: false,
  }
}

/** Gives an operation up: from now on it is not sent any more. */
export function abandon(delivery: Delivery): void {
  delivery.abandoned = true
  delivery.onAbandon?.()
}
