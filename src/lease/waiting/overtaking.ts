/**
 * The initial length of the open phase, and of a shut phase in which no overtaker releases. It doubles after
 * each shut phase that did not help.
 */
const FIRST_MS = 1_000
const LONGEST_MS = 5_000

/**
 * Decides whether smaller requests may overtake a larger one at the head of the queue. Always allowing it
 * would starve the large request. Never allowing it would deadlock a small request whose caller holds permits
 * that the large one needs. So overtaking alternates between open and shut, and stays shut only while that
 * can help: as long as overtakers keep releasing their permits ("coming back").
 *
 *     open ──a time is over──▶ shut ──all are back and the large one has looked in vain, or nobody comes──▶ open
 */
export class Overtaking {
  #open = true
  #stepMs = FIRST_MS
  /** When the current phase ends, unless something else happens first. */
  #untilMs: number
  /** The number of overtakers that still hold their permits. */
  #out = 0

  /** Created when the first request is about to overtake. */
  constructor(nowMs: number) {
    this.#untilMs = nowMs + FIRST_MS
  }

  /** Whether a request may overtake now. */
  isOpen(nowMs: number): boolean {
    if (nowMs < this.#untilMs) return this.#open
    // Shutting is pointless while no overtaker holds permits.
    if (!this.#open) this.#reopen(nowMs)
    else {
      this.#open = this.#out === 0
      this.#untilMs = nowMs + this.#stepMs
    }
    return this.#open
  }

  /** The time until the current phase ends. */
  restMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  /** Records a grant to an overtaker. */
  overtook(): void {
    this.#out += 1
  }

  /**
   * Records an overtaker's release. Returns true if it was the last one awaited, so the large request should
   * retry.
   */
  cameBack(nowMs: number): boolean {
    this.#out -= 1
    if (this.isOpen(nowMs)) return false
    this.#untilMs = nowMs + this.#stepMs
    return this.#out === 0
  }

  /** Records that the large request retried and still found too few permits. */
  lookedInVain(nowMs: number): void {
    if (!this.isOpen(nowMs) && this.#out === 0) this.#reopen(nowMs)
  }

  #reopen(nowMs: number): void {
    this.#open = true
    this.#stepMs = Math.min(this.#stepMs * 2, LONGEST_MS)
    this.#untilMs = nowMs + this.#stepMs
  }
}
