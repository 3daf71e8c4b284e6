/** This many consecutive unanswered commands are unlikely to be a coincidence. */
const SEVERAL = 3

/** Tracks how long an engine has left all commands unanswered. */
export class Silence {
  /** Commands in a row without an answer; those that were under way together count as one. */
  #unanswered = 0
  #sinceMs = 0
  #givenUpAtMs = -Infinity

  /** Records a reply. Called for every command, so it must be cheap. */
  end(): void {
    this.#unanswered = 0
  }

  /** Records a command that timed out. After several in a row, returns how long the silence has lasted. */
  note(sentAtMs: number, nowMs: number): number | undefined {
    if (this.#unanswered === 0) this.#sinceMs = sentAtMs
    if (this.#unanswered === 0 || sentAtMs >= this.#givenUpAtMs) {
      this.#unanswered += 1
      this.#givenUpAtMs = nowMs
    }
    return this.#unanswered < SEVERAL ? undefined : nowMs - this.#sinceMs
  }
}
