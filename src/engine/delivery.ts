/**
 * Tracks the sending of one operation. The engine records how often and when it was sent, and the caller records that
 * it has stopped waiting. Any module may read the fields, but only the functions in this file write them.
 */
export interface Delivery {
  /** Whether the caller has stopped waiting. An abandoned operation is never sent or resent. */
  abandoned: boolean
  /** Ends the engine's wait for a connection when the caller gives up. */
  onAbandon?: (() => void) | undefined
  /** How many times the operation was sent, or handed to the client library. */
  sends: number
  /**
   * The monotonic time just before the first send, or 0 if there was none. The holder's deadline counts from this time.
   * If an operation has several steps, this is the send time of the write that confirms the result.
   */
  firstSentAtMs: number
  /** The monotonic time just before the last send, or 0 if there was none. */
  lastSentAtMs: number
  /**
   * True only if the server certainly received the operation at most once; false if that is unknown. On Redis, this
   * requires a single send over a connection that did not reconnect before the reply.
   */
  atMostOnce: boolean
}

/** Creates the delivery record of an operation that has not been sent yet. */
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

/** Marks an operation as abandoned, so that the engine does not send or resend it. */
export function abandon(delivery: Delivery): void {
  delivery.abandoned = true
  delivery.onAbandon?.()
}

/** Sets the one listener that {@link abandon} calls; undefined removes it. */
export function setAbandonListener(delivery: Delivery, listener: (() => void) | undefined): void {
  delivery.onAbandon = listener
}

/** Records that the operation is being sent, and returns `nowMs`. */
export function recordSend(delivery: Delivery, nowMs: number): number {
  if (delivery.sends === 0) delivery.firstSentAtMs = nowMs
  delivery.lastSentAtMs = nowMs
  delivery.sends += 1
  return nowMs
}

/**
 * Records the send times of an operation that is batched or split into several commands. Use {@link addSends} for the
 * count.
 */
export function recordSendTimes(delivery: Delivery, firstMs: number, lastMs: number): void {
  delivery.firstSentAtMs = firstMs
  delivery.lastSentAtMs = lastMs
}

/** Adds to the send count without changing the send times. */
export function addSends(delivery: Delivery, count: number): void {
  delivery.sends += count
}

/** Records when the write that confirms the result was sent. The holder's deadline counts from that time. */
export function recordConfirmingSend(delivery: Delivery, sentAtMs: number): void {
  delivery.firstSentAtMs = sentAtMs
}

/** Records whether the server has certainly received the operation at most once so far. */
export function recordAtMostOnce(delivery: Delivery, atMostOnce: boolean): void {
  delivery.atMostOnce = atMostOnce
}

/** Records that the operation got its reply. It then counts as sent, even if the engine had nothing to write. */
export function recordReply(delivery: Delivery, atMostOnce: boolean): void {
  delivery.atMostOnce = atMostOnce
  delivery.sends = Math.max(delivery.sends, 1)
}

/** Records that the last send changed nothing. If there was certainly no other send, the send count is reset to 0. */
export function recordNoEffect(delivery: Delivery): void {
  if (delivery.atMostOnce) delivery.sends = 0
}
