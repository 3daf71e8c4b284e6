import { setImmediate as afterPendingEvents, setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from './protocol.ts'

/**
 * A program that signals every process does so one process at a time. This is how long to wait for the signal
 * to reach the remaining processes after it has reached the supervisor.
 */
const BROADCAST_WAIT_MS = 50
/**
 * How long to wait for a signal to kill the helper shell (`KillSwitch`). If the shell dies from the signal,
 * the signal was sent to every process.
 */
const KILL_SWITCH_TIMEOUT_MS = 1_000
const POLL_MS = 10
/**
 * The maximum age of a recorded signal. An older record is assumed to be unrelated to the signal that the
 * supervisor has just received.
 */
const MAX_SIGNAL_AGE_MS = 2_000

type Receiver = 'guardian' | 'kill switch'

/**
 * Detects whether a signal was broadcast to every process, as systemd does when it stops a service. A
 * broadcast signal has already reached the command, so it must not be forwarded again.
 *
 * A signal counts as broadcast if it also reached the kill switch, a helper shell that has its own process
 * name and process group. Checking only the Node processes would not be enough, because `pkill node` signals
 * all of them without signalling the command.
 */
export class BroadcastDetector {
  readonly #receivedAtMs = new Map<`${Receiver} ${NodeJS.Signals}`, number>()

  /** Records the time at which one of holdfast's helper processes received a signal. */
  record(receiver: Receiver, signal: NodeJS.Signals): void {
    this.#receivedAtMs.set(`${receiver} ${signal}`, monotonicMs())
  }

  /** Discards all recorded signals, including those that the event loop has not delivered yet. */
  async reset(): Promise<void> {
    await afterPendingEvents()
    this.#receivedAtMs.clear()
  }

  /**
   * Returns whether the signal that the main holdfast process has just received was also sent to all other
   * processes, as systemd does when it stops a service. Each such broadcast is reported only once.
   */
  async consume(signal: NodeJS.Signals): Promise<boolean> {
    const oldestRelevantMs = monotonicMs() - MAX_SIGNAL_AGE_MS
    const hasReceived = (receiver: Receiver): boolean =>
      (this.#receivedAtMs.get(`${receiver} ${signal}`) ?? -Infinity) > oldestRelevantMs
    await sleep(BROADCAST_WAIT_MS)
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
