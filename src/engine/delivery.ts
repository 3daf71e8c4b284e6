/**
 * The record of one operation's way to the server. The engine notes how often and when it was sent; the caller notes that nobody
 * waits for it any more. Anybody may read the fields, but only the functions of this file write them.
 */
export interface Delivery {
  /** The caller has given up. From then on the operation is never sent (again). */
  abandoned: boolean
  /** Ends the engine's wait for a connection when the caller gives up. */
  onAbandon?: (() => void) | undefined
  /** How often the operation was sent, or handed to the client library. */
  sends: number
  /**
   * Monotonic milliseconds right before the first sending; 0 before any. The holder's deadline counts from here, so for an operation
   * of several steps this is the time of the write that proves the result.
   */
  firstSentAtMs: number
  /** Monotonic milliseconds right before the last sending; 0 before any. */
  lastSentAtMs: number
  /**
   * True only if the server certainly got the operation at most once. With Redis that means: it was sent once, over a link that was
   * not re-established before the reply. False also stands for "cannot tell".
   */
  atMostOnce: boolean
}

/** Makes the delivery of an operation that has not been sent yet. */
export function newDelivery(): Delivery {
  return {
    abandoned: false,
    onAbandon: undefined,
    sends: 0,
    firstSentAtMs: 0,
    lastSentAtMs: 0,
    atMostOnce: false,
  }
}

/** Gives an operation up: from now on it is not sent any more. */
export function abandon(delivery: Delivery): void {
  delivery.abandoned = true
  delivery.onAbandon?.()
}

/** Sets the one listener that {@link abandon} calls; undefined removes it. */
export function setAbandonListener(delivery: Delivery, listener: (() => void) | undefined): void {
  delivery.onAbandon = listener
}

/** Notes that the operation is being sent now, and returns `nowMs`. */
export function recordSend(delivery: Delivery, nowMs: number): number {
  if (delivery.sends === 0) delivery.firstSentAtMs = nowMs
  delivery.lastSentAtMs = nowMs
  delivery.sends += 1
  return nowMs
}

/** Notes the times of an operation that does not travel as one command of its own. {@link addSends} counts it. */
export function recordSendTimes(delivery: Delivery, firstMs: number, lastMs: number): void {
  delivery.firstSentAtMs = firstMs
  delivery.lastSentAtMs = lastMs
}

/** Counts sendings whose times {@link recordSendTimes} notes. */
export function addSends(delivery: Delivery, count: number): void {
  delivery.sends += count
}

/** Lets the holder's deadline count from the write that proves the result. */
export function recordConfirmingSend(delivery: Delivery, provenAtMs: number): void {
  delivery.firstSentAtMs = provenAtMs
}

/** Notes whether it is certain, as of now, that the server got the operation at most once. */
export function recordAtMostOnce(delivery: Delivery, once: boolean): void {
  delivery.atMostOnce = once
}

/** Notes that the operation has its reply. It then counts as sent, even if the engine had nothing to write. */
export function recordReply(delivery: Delivery, once: boolean): void {
  delivery.atMostOnce = once
  delivery.sends = Math.max(delivery.sends, 1)
}

/** Notes that the last sending changed nothing. If it certainly was the only one, the next sending counts as the first. */
export function recordNoEffect(delivery: Delivery): void {
  if (delivery.atMostOnce) delivery.sends = 0
}
