import type { Clock } from '../../util/clock.js'
import { backoffMs } from '../../util/timeouts.js'

const FIRST_DELAY_MS = 50
const MAX_DELAY_MS = 1_000

/** The pauses between tries: each is twice as long as the one before, up to a limit. */
export class RetryDelays {
  #retries = 0

  /** How long to wait before the next try, but no longer than `longestMs`. */
  next(maxMs: number = MAX_DELAY_MS): number {
    return backoffMs(this.#retries++, FIRST_DELAY_MS, maxMs)
  }

  /** Resets to the shortest pause, after a try was answered. */
  restart(): void {
    this.#retries = 0
  }
}

/** What to try, and for how long. */
export interface RetryOptions<T> {
  /** One try. */
  readonly attempt: () => Promise<T>
  /** Whether to retry at `atMs` after this error. */
  readonly shouldRetry: (error: unknown, atMs: number) => boolean
  /** Whether the pauses keep the process alive. */
  readonly keepAlive: boolean
  /** The error of a try that the caller has already made. */
  readonly initialError?: unknown
}

/** The part of `Commands` that times the delays between attempts. */
export interface RetryTimer {
  readonly clock: Clock
  pause(ms: number, keepAlive: boolean): Promise<void>
}

/** Tries until there is an answer. Rejects with the last error. */
export async function retry<T>(commands: RetryTimer, options: RetryOptions<T>): Promise<T> {
  const { attempt, shouldRetry: goesOn, keepAlive } = options
  const delays = new RetryDelays()
  const backOff = async (error: unknown): Promise<void> => {
    const delayMs = delays.next()
    if (!goesOn(error, commands.clock.now() + delayMs)) throw error
    await commands.pause(delayMs, keepAlive)
  }
  if ('initialError' in options) await backOff(options.initialError)
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      await backOff(error)
    }
  }
}
