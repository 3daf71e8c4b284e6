import type { Clock } from '../../util/clock.js'
import { backoffMs } from '../../util/timeouts.js'

const FIRST_MS = 50
const LONGEST_MS = 1_000

/** The pauses between tries: each is twice as long as the one before, up to a limit. */
export class RetryPauses {
  #made = 0

  /** How long to wait before the next try, but no longer than `longestMs`. */
  next(longestMs: number = LONGEST_MS): number {
    return backoffMs(this.#made++, FIRST_MS, longestMs)
  }

  /** Resets to the shortest pause, after a try was answered. */
  restart(): void {
    this.#made = 0
  }
}

/** What to try, and for how long. */
export interface Retried<T> {
  /** One try. */
  readonly attempt: () => Promise<T>
  /** Whether to retry at `atMs` after this error. */
  readonly goesOn: (error: unknown, atMs: number) => boolean
  /** Whether the pauses keep the process alive. */
  readonly keepAlive: boolean
  /** The error of a try that the caller has already made. */
  readonly failed?: unknown
}

/** The part of `Commands` that times the delays between attempts. */
export interface RetryTimer {
  readonly clock: Clock
  pause(ms: number, keepAlive: boolean): Promise<void>
}

/** Tries until there is an answer. Rejects with the last error. */
export async function retry<T>(commands: RetryTimer, retried: Retried<T>): Promise<T> {
  const { attempt, goesOn, keepAlive } = retried
  const pauses = new RetryPauses()
  const rest = async (error: unknown): Promise<void> => {
    const pauseMs = pauses.next()
    if (!goesOn(error, commands.clock.now() + pauseMs)) throw error
    await commands.pause(pauseMs, keepAlive)
  }
  if ('failed' in retried) await rest(retried.failed)
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      await rest(error)
    }
  }
}
