import type { LatchInspectReply } from '../../engine/operations/latch.ts'

/** How long before the expiry the waiters begin to read the count more often. */
const APPROACH_MS = 1_000
/** The longest time between those reads. */
const LONGEST_STEP_MS = 200
/** Below this TTL, the next read is at the expiry itself. */
const SHORTEST_STEP_MS = 20
/**
 * The longest time between two reads that can prove an expiry. In a longer gap, the signs of a finish can get lost: Redisson
 * records no round, and its message does not survive a reconnection.
 */
const MAX_GAP_MS = 1_000
/** If the store may have lost the round, only a count that was read this close to the expiry rules out a finish. */
const LAST_MOMENT_MS = 100

/** A read of a latch, timed on the local clock. */
export interface LatchRead {
  readonly reply: LatchInspectReply
  readonly startedAtMs: number
  readonly endedAtMs: number
}

/**
 * Tells a latch that has expired from one that has finished. Both leave no count behind, so the waiters read the
 * count just before and just after the expiry. If those reads leave any doubt, the latch counts as finished.
 */
export class LatchExpiry {
  /** The last read, if it found a count with a TTL. */
  #closed:
    | { readonly readAtMs: number; readonly expiresAtMs: number; readonly round: string | undefined }
    | undefined
  #announcedOpenAtMs = -Infinity

  /** Records the message that the latch has opened. An expiry sends none. */
  recordOpenMessage(nowMs: number): void {
    this.#announcedOpenAtMs = nowMs
  }

  /** Records a read, and returns whether it proves that the latch has expired. */
  recordRead({ reply, startedAtMs, endedAtMs }: LatchRead): boolean {
    const closed = this.#closed
    this.#closed =
      reply.outcome === 'counted' && reply.ttlMs >= 0
        ? // Stores round a TTL to whole milliseconds.
          { readAtMs: startedAtMs, expiresAtMs: startedAtMs + reply.ttlMs - 1, round: reply.round }
        : undefined
    if (closed === undefined || reply.outcome !== 'missing') return false
    if (reply.mayHaveLostRound === true && closed.expiresAtMs - closed.readAtMs > LAST_MOMENT_MS) return false
    const hasNewRound = reply.round !== undefined && reply.round !== closed.round
    const hasFinished = hasNewRound || this.#announcedOpenAtMs >= closed.readAtMs
    return !hasFinished && endedAtMs >= closed.expiresAtMs && endedAtMs - closed.readAtMs <= MAX_GAP_MS
  }
}

/** Returns when to read a latch again because of its TTL, or -1 if it has none. The steps halve towards the expiry. */
export function nextReadInMs(reply: LatchInspectReply): number {
  const ttlMs = reply.outcome === 'counted' ? reply.ttlMs : -1
  return ttlMs < SHORTEST_STEP_MS
    ? ttlMs
    : Math.max(ttlMs - APPROACH_MS, Math.min(ttlMs / 2, LONGEST_STEP_MS))
}
