import { setImmediate as afterPendingEvents, setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from './protocol.js'

/** How long the sender of a signal may take to signal the other processes after the supervisor. */
const SENDER_DELAY_MS = 50
/** How long to wait for the kill switch to die of the signal. */
const KILL_SWITCH_TIMEOUT_MS = 1_000
const POLL_MS = 10
/** A signal recorded longer ago than this is unrelated to the one that the supervisor has just received. */
const MAX_AGE_MS = 2_000

type Receiver = 'guardian' | 'kill switch'

/**
 * Detects a signal that was sent to every process, as systemd does, so that the command does not receive it
 * twice. A signal to the guardian does not prove a broadcast, since `pkill node` also reaches the guardian. A
 * signal to the kill switch does prove one, because the kill switch shares neither a name nor a process group
 * with the supervisor.
 */
export class BroadcastDetector {
  readonly #receivedAtMs = new Map<`${Receiver} ${NodeJS.Signals}`, number>()

  /** Records that one of our processes has received the signal. */
  record(receiver: Receiver, signal: NodeJS.Signals): void {
    this.#receivedAtMs.set(`${receiver} ${signal}`, monotonicMs())
  }

  /** Discards all recorded signals, including those that the event loop has not delivered yet. */
  async reset(): Promise<void> {
    await afterPendingEvents()
    this.#receivedAtMs.clear()
  }

  /** Whether the signal that the supervisor has just reported was sent to every process. Each broadcast counts once. */
  async consume(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = monotonicMs() - MAX_AGE_MS
    const hasReceived = (receiver: Receiver): boolean =>
      (this.#receivedAtMs.get(`${receiver} ${signal}`) ?? -Infinity) > sinceMs
    await sleep(SENDER_DELAY_MS)
    await afterPendingEvents()
    if (!hasReceived('guardian')) return false
    for (
      let waitedMs = 0;
      waitedMs < KILL_SWITCH_TIMEOUT_MS && !hasReceived('kill switch');
      waitedMs += POLL_MS
    )
      await sleep(POLL_MS)
    this.#receivedAtMs.delete(`guardian ${signal}`)
    return hasReceived('kill switch')
  }
}
