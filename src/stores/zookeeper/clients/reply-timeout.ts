import { pingIntervalMs, replyTimeoutMs } from './session-validity.ts'

/** Two thirds of the session timeout, as in ZooKeeper's own client. The rest is left for reconnecting. */
const MAX_FACTOR = 4

/**
 * Decides when a session leaves a silent server. A frozen server or a dead link must be left soon. A slow ensemble
 * looks the same, but leaving it only repeats the request. So the timeout doubles each time that it ends a connection,
 * until a write is answered promptly or no reply has been late for a session timeout.
 *
 * Safety does not depend on this: the validity of a write counts from when it was sent.
 */
export class ReplyTimeout {
  #factor = 1
  #lastLateAtMs = -Infinity

  /** Records how long the oldest unanswered request has waited. Returns true if the connection must be closed. */
  recordSilence(silenceMs: number, nowMs: number, sessionTimeoutMs: number): boolean {
    if (!isPrompt(silenceMs, sessionTimeoutMs)) this.#lastLateAtMs = nowMs
    else if (nowMs - this.#lastLateAtMs > sessionTimeoutMs) this.#factor = 1
    if (silenceMs <= replyTimeoutMs(sessionTimeoutMs) * this.#factor) return false
    this.#factor = Math.min(MAX_FACTOR, this.#factor * 2)
    return true
  }

  /** Records how long a write has taken. Prompt reads prove nothing, because they need no disk. */
  recordWrite(durationMs: number, sessionTimeoutMs: number): void {
    if (isPrompt(durationMs, sessionTimeoutMs)) this.#factor = 1
  }
}

function isPrompt(delayMs: number, sessionTimeoutMs: number): boolean {
  return delayMs < pingIntervalMs(sessionTimeoutMs)
}
