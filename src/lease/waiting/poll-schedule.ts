import type { WakeupEvent } from '../../diagnostics.js'
import type { BackoffPauses } from '../targets/backoff.js'

/**
 * The default limit on the pause between checks, so that a lost message costs seconds and not a whole lease.
 */
export const DEFAULT_MAX_POLL_MS = 5_000
/** Without a subscription, the poll interval grows by half each time, from the first value to the last. */
const UNSUBSCRIBED_INITIAL_POLL_MS = 20
const UNSUBSCRIBED_MAX_POLL_MS = 500
/** The shortest pause before checking for an expiry. It doubles while the expected expiry fails to happen. */
const MIN_EXPIRY_DELAY_MS = 5

/** When a waiter retries if no message wakes it. */
export interface RetryPlan {
  /** The time until the next expected expiry; -1 if none is known. */
  readonly expiresInMs: number
  /** The shortest pause before checking for that expiry. It grows while the expiry fails to happen. */
  readonly minDelayMs: number
  /** The longest pause, unless the caller sets `pollInterval`. */
  readonly maxDelayMs: number
  /** `pollInterval` can only shorten `capMs`. */
  readonly strictMax?: true
  /** Adds jitter, because many waiters may have the same plan. */
  readonly jitter?: true
}

/** What a waiter has asked for. */
export interface PollOptions {
  /** The option `pollInterval`. */
  readonly pollMs: number | undefined
  /** The waiter's back-off, for lock types that publish no releases. */
  readonly backoff?: BackoffPauses | undefined
}

/** When to check next, and why. */
export interface ScheduledPoll {
  readonly atMs: number
  readonly cause: Extract<WakeupEvent['cause'], 'expiry' | 'poll'>
}

/** The pause until the next poll. */
interface PollDelay {
  readonly startMs: number
  /** The polling or back-off interval; `Infinity` while waiting for a message. */
  readonly intervalMs: number
  /** The upper limit, unless the caller sets `pollInterval`. */
  readonly maxDelayMs: number
}

const DEFAULT_LIMITS: Omit<RetryPlan, 'expiresInMs'> = {
  minDelayMs: MIN_EXPIRY_DELAY_MS,
  maxDelayMs: DEFAULT_MAX_POLL_MS,
}

/**
 * Plans when a queue checks the engine without a message: when a holder's TTL runs out, occasionally while
 * subscribed, and often while not. A plan stays fixed until the engine answers again. Otherwise callers that
 * join and leave could postpone the check forever.
 */
export class PollSchedule {
  readonly #isSubscribed: () => boolean
  #limits = DEFAULT_LIMITS
  #pollMs = UNSUBSCRIBED_INITIAL_POLL_MS
  #minDelayMs = MIN_EXPIRY_DELAY_MS
  #expiryAtMs = Infinity
  /** The pause until the next poll. Cleared when the engine answers. */
  #delay: PollDelay | undefined
  /** The cause of the last check, if this plan triggered it. */
  #lastPollCause: ScheduledPoll['cause'] | undefined

  /** `hears` returns whether messages are being delivered. */
  constructor(isSubscribed: () => boolean) {
    this.#isSubscribed = isSubscribed
  }

  /**
   * Records a reply. `untilMs` is the time until the next expiry: -1 or `Infinity` if there is none, or
   * undefined if it was not reported, which keeps the previous value.
   */
  recordReply(
    nowMs: number,
    expiresInMs: number | undefined,
    limits: Omit<RetryPlan, 'expiresInMs'> = DEFAULT_LIMITS,
  ): void {
    this.#delay = undefined
    this.#limits = limits
    if (expiresInMs === undefined) return
    if (expiresInMs > this.#minDelayMs) this.#minDelayMs = limits.minDelayMs
    else if (this.#lastPollCause === 'expiry') {
      this.#minDelayMs = Math.min(this.#minDelayMs * 2, DEFAULT_MAX_POLL_MS)
      // Double the floor only once per premature check.
      this.#lastPollCause = undefined
    }
    this.#minDelayMs = Math.max(limits.minDelayMs, this.#minDelayMs)
    this.#expiryAtMs = expiresInMs < 0 ? Infinity : nowMs + Math.max(expiresInMs + 1, this.#minDelayMs)
  }

  /** Resets the floor after a message, since the overdue event has now happened. */
  recordMessage(): void {
    this.#minDelayMs = this.#limits.minDelayMs
    this.#lastPollCause = undefined
  }

  /** Restarts fast polling, because the subscription is down. */
  recordSubscriptionDown(): void {
    this.#pollMs = UNSUBSCRIBED_INITIAL_POLL_MS
    this.#delay = undefined
  }

  /** The next check, unless something wakes the queue first. */
  next(nowMs: number, options: PollOptions): ScheduledPoll {
    const { startMs, intervalMs, maxDelayMs } = (this.#delay ??= this.#planDelay(nowMs, options.backoff))
    const { pollMs } = options
    const limitMs =
      this.#limits.strictMax === true ? Math.min(maxDelayMs, pollMs ?? Infinity) : (pollMs ?? maxDelayMs)
    const pollAtMs = startMs + Math.min(intervalMs, limitMs)
    return this.#expiryAtMs < pollAtMs && options.backoff === undefined
      ? { atMs: this.#expiryAtMs, cause: 'expiry' }
      : { atMs: pollAtMs, cause: 'poll' }
  }

  /** Records the cause of the check that starts now; undefined if this plan did not trigger it. */
  recordPoll(cause: ScheduledPoll['cause'] | undefined): void {
    this.#lastPollCause = cause
    if (cause === 'expiry') this.#expiryAtMs = Infinity
  }

  #planDelay(startMs: number, backoff: BackoffPauses | undefined): PollDelay {
    if (backoff !== undefined) return { startMs, intervalMs: backoff.next(), maxDelayMs: Infinity }
    const { maxDelayMs, minDelayMs, jitter } = this.#limits
    // Without jitter, waiters that were woken together would keep polling together. A waiter that last woke
    // on its own poll is already offset.
    const jitterFactor = jitter === true && this.#lastPollCause !== 'poll' ? 1 - Math.random() / 2 : 1
    return {
      startMs,
      intervalMs: this.#isSubscribed() ? Infinity : Math.max(this.#nextPollIntervalMs(), minDelayMs),
      maxDelayMs: maxDelayMs * jitterFactor,
    }
  }

  #nextPollIntervalMs(): number {
    const ms = this.#pollMs
    this.#pollMs = Math.min(ms * 1.5, UNSUBSCRIBED_MAX_POLL_MS)
    return ms * (0.75 + Math.random() / 2)
  }
}
