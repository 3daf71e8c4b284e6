import { EngineError, asUnknown } from '../../engine/engine.ts'
import type { Clock } from '../../util/clock.ts'
import { backoffMs, stalledMs } from '../../util/timeouts.ts'
import { extraTimeOf } from './extra-time.ts'
import { isRetryable } from './failures.ts'

const FIRST_RETRY_DELAY_MS = 50
const MAX_RETRY_DELAY_MS = 1_000

/** Exponential backoff: each delay is twice the previous one, up to a limit. */
export class RetryDelays {
  #retryCount = 0

  /** Returns the delay before the next attempt, at most `maxMs`. */
  next(maxMs: number = MAX_RETRY_DELAY_MS): number {
    return backoffMs(this.#retryCount++, FIRST_RETRY_DELAY_MS, maxMs)
  }

  /** Resets to the shortest delay. Call it after an attempt got a reply. */
  restart(): void {
    this.#retryCount = 0
  }
}

/** The operation that {@link retry} repeats, and the condition for repeating it. */
export interface RetryOptions<T> {
  /** Makes one attempt, given the current deadline. */
  readonly attempt: (deadlineMs: number) => Promise<T>
  /** No retry starts after this time. A stall of the process postpones it. */
  readonly deadlineMs?: number
  /** Whether to retry after this error. `retryAtMs` is the time at which the retry would start. */
  readonly shouldRetry: (error: unknown, retryAtMs: number) => boolean
  /** Whether the delays between attempts keep the process alive. */
  readonly keepAlive: boolean
  /** The error of an attempt that the caller has already made. If present, the loop starts with a delay. */
  readonly initialError?: unknown
}

/** The part of `Commands` that times the delays between attempts. */
export interface RetryTimer {
  readonly clock: Clock
  readonly timeoutMs: number
  pause(ms: number, keepAlive: boolean): Promise<void>
}

/**
 * Repeats an attempt with backoff until it succeeds. Rejects with the last error at the deadline, or once
 * `shouldRetry` is false. Its outcome is `unknown` if any attempt may have been applied, and it reports missing
 * replicas if any attempt did.
 */
export async function retry<T>(timer: RetryTimer, options: RetryOptions<T>): Promise<T> {
  const { attempt, shouldRetry, keepAlive } = options
  const delays = new RetryDelays()
  let { deadlineMs = Infinity } = options
  let attemptAtMs = timer.clock.now()
  let mayBeApplied = false
  let unconfirmed: EngineError | undefined
  const backOff = async (error: unknown): Promise<void> => {
    mayBeApplied ||= error instanceof EngineError && error.outcome === 'unknown'
    if (error instanceof EngineError && error.shortfall !== undefined) unconfirmed = error
    const delayMs = delays.next()
    const nowMs = timer.clock.now()
    deadlineMs += stalledMs(nowMs - attemptAtMs - extraTimeOf(error), timer.timeoutMs)
    attemptAtMs = nowMs + delayMs
    if (!shouldRetry(error, attemptAtMs) || attemptAtMs >= deadlineMs) {
      // The last attempt is cut short by the deadline, so its error would hide the missing replicas.
      if (unconfirmed !== undefined && isRetryable(error)) throw unconfirmed
      throw mayBeApplied ? asUnknown(error) : error
    }
    await timer.pause(delayMs, keepAlive)
    // After a stall during the pause, the next attempt would otherwise have no time left.
    const stallMs = stalledMs(timer.clock.now() - attemptAtMs, 0)
    deadlineMs += stallMs
    attemptAtMs += stallMs
  }
  if ('initialError' in options) await backOff(options.initialError)
  for (;;) {
    try {
      return await attempt(deadlineMs)
    } catch (error) {
      await backOff(error)
    }
  }
}
