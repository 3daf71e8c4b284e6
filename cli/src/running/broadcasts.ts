import { setImmediate as afterPendingEvents, setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from './protocol.js'

/** How long to wait for a sender that has signalled the supervisor to signal the other processes too. */
const SENDER_DELAY_MS = 50
/** How long to wait for the kill switch to die of the signal. */
const KILL_SWITCH_TIMEOUT_MS = 1_000
const POLL_MS = 10
/** A signal recorded longer ago than this is unrelated to the one that the supervisor has just received. */
const MAX_AGE_MS = 2_000

type Receiver = 'guardian' | 'kill switch'

/**
 * Detects a signal that was sent to every process, as systemd does, so that the command does not receive it twice.
 * A signal to the guardian does not prove a broadcast, since `pkill node` reaches it too. A signal to the kill switch
 * does, because that shares neither a name nor a process group with the supervisor.
 */
export class BroadcastDetector {
  readonly #receivedMs = new Map<`${Receiver} ${NodeJS.Signals}`, number>()

  /** Records that one of our processes has received the signal. */
  record(receiver: Receiver, signal: NodeJS.Signals): void {
    this.#receivedMs.set(`${receiver} ${signal}`, monotonicMs())
  }

  /** Forgets the signals so far, including those that the event loop has yet to deliver. */
  async reset(): Promise<void> {
    await afterPendingEvents()
    this.#receivedMs.clear()
  }

  /** Whether the signal that the supervisor has just reported was sent to every process. Each broadcast counts once. */
  async consume(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = monotonicMs() - MAX_AGE_MS
    const reached = (receiver: Receiver): boolean =>
      (this.#receivedMs.get(`${receiver} ${signal}`) ?? -Infinity) > sinceMs
    await sleep(SENDER_DELAY_MS)
    await afterPendingEvents()
    if (!reached('guardian')) return false
    for (let ms = 0; ms < KILL_SWITCH_TIMEOUT_MS && !reached('kill switch'); ms += POLL_MS)
      await sleep(POLL_MS)
    this.#receivedMs.delete(`guardian ${signal}`)
    return reached('kill switch')
  }
}
