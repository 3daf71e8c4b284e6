/** For so long it is open at first, and then shut without anybody coming back; twice as long after each time in vain. */
const FIRST_MS = 1_000
const LONGEST_MS = 5_000

/**
 * Whether smaller requests may pass by a larger one at the head of the line. Always would let the large one starve;
 * never would let a small one wait for ever whose caller holds what the large one waits for. So in turns, and shut only
 * while it can help: as long as those who have passed by do come back.
 *
 *     open ──a time is over──▶ shut ──all are back and the large one has looked in vain, or nobody comes──▶ open
 */
export class Overtaking {
  #open = true
  #stepMs = FIRST_MS
  /** When it changes if nothing else happens. */
  #untilMs: number
  /** How many have passed by and not come back. */
  #out = 0

  /** The first one is about to pass by. */
  constructor(nowMs: number) {
    this.#untilMs = nowMs + FIRST_MS
  }

  /** Whether one may pass by now. */
  isOpen(nowMs: number): boolean {
    if (nowMs < this.#untilMs) return this.#open
    // Where nobody is out there is nothing to wait for.
    if (!this.#open) this.#reopen(nowMs)
    else {
      this.#open = this.#out === 0
      this.#untilMs = nowMs + this.#stepMs
    }
    return this.#open
  }

  /** How long it is until that may change. */
  restMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  /** One has passed by. */
  overtook(): void {
    this.#out += 1
  }

  /** One has come back. True: the large one is to look, since it was waited for the last of them. */
  cameBack(nowMs: number): boolean {
    this.#out -= 1
    if (this.isOpen(nowMs)) return false
    this.#untilMs = nowMs + this.#stepMs
    return this.#out === 0
  }

  /** The large one has looked, and there were still too few. */
  lookedInVain(nowMs: number): void {
    if (!this.isOpen(nowMs) && this.#out === 0) this.#reopen(nowMs)
  }

  #reopen(nowMs: number): void {
    this.#open = true
    this.#stepMs = Math.min(this.#stepMs * 2, LONGEST_MS)
    this.#untilMs = nowMs + this.#stepMs
  }
}
