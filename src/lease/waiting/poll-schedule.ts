import type { WakeupEvent } from '../../diagnostics.ts'
import type { BackoffDelays } from '../targets/backoff.ts'

/**
 * The default maximum time between polls. If a release notification is lost, a waiter is delayed by at most
 * this time, instead of until the holder's lease would have expired.
 */
export const DEFAULT_MAX_POLL_MS = 5_000
/**
 * Without a subscription, the poll interval starts at this value and grows by half each time, up to the
 * maximum.
 */
const UNSUBSCRIBED_INITIAL_POLL_MS = 20
const UNSUBSCRIBED_MAX_POLL_MS = 500
/** After a grant, the interval starts again at this fraction of the time for which the queue polled for it. */
const RESTART_FRACTION = 1 / 4
/**
 * The minimum delay before a poll that checks whether the holder's TTL has expired. The delay doubles each
 * time such a poll finds the lock still held with almost no TTL left.
 */
const MIN_EXPIRY_DELAY_MS = 5
const ALIGNMENT_MS = 1_000

/** The timing limits for a waiter's next attempt, which apply if no release notification wakes it earlier. */
export interface RetryPlan {
  /** The time until the lease or queue entry that blocks the waiter expires; -1 if no expiry is known. */
  readonly expiresInMs: number
  /**
   * The minimum delay before a poll that checks whether the holder's lease has expired. The delay grows each
   * time such a poll finds that the lease has not quite expired.
   */
  readonly minDelayMs: number
  /** The maximum delay between polls, unless the caller sets `pollInterval`. */
  readonly maxDelayMs: number
  /** If set, `maxDelayMs` is a hard limit: a larger `pollInterval` option does not override it. */
  readonly strictMax?: true
  /** Set to randomise the poll delay, so that waiters with the same limits do not all poll at once. */
  readonly jitter?: true
}

/** The waiter's own options that affect polling. */
export interface PollOptions {
  /** The `pollInterval` option. */
  readonly pollMs: number | undefined
  /** Whether the poll also serves a caller without that option. `pollMs` can then only shorten the delay. */
  readonly includesDefault?: boolean
  /** The delays between polls, for lock types that publish no release notifications, such as spin locks. */
  readonly backoff?: BackoffDelays | undefined
  /** Brings a poll at the default interval forward to a whole second, so that the polls of many queues share a batch. */
  readonly aligned?: boolean
}

/** The time and the cause of the next poll. */
export interface ScheduledPoll {
  readonly atMs: number
  readonly cause: Extract<WakeupEvent['cause'], 'expiry' | 'poll'>
}

/** The delay between the last reply and the next poll. */
interface PollDelay {
  readonly startMs: number
  /** The polling or backoff interval; `Infinity` while subscribed. */
  readonly intervalMs: number
  /** The longest delay before the poll. A caller's `pollInterval` option replaces this limit. */
  readonly maxDelayMs: number
}

const DEFAULT_DELAY_LIMITS: Omit<RetryPlan, 'expiresInMs'> = {
  minDelayMs: MIN_EXPIRY_DELAY_MS,
  maxDelayMs: DEFAULT_MAX_POLL_MS,
}

/**
 * Decides when a wait queue polls the store if no release notification arrives. The queue always polls when
 * the holder's TTL runs out. It also polls at intervals: rarely while subscribed to notifications, and often
 * otherwise. The delay is recomputed only after a reply, so that callers joining and leaving the queue cannot
 * postpone the poll forever.
 */
export class PollSchedule {
  readonly #isSubscribed: () => boolean
  #delayLimits = DEFAULT_DELAY_LIMITS
  #unsubscribedPollIntervalMs = UNSUBSCRIBED_INITIAL_POLL_MS
  /** When the queue began to wait for its next grant. */
  #waitingSinceMs: number | undefined
  #minExpiryDelayMs = MIN_EXPIRY_DELAY_MS
  #expiryAtMs = Infinity
  /** The delay until the next poll. Cleared when the engine replies. */
  #nextPollDelay: PollDelay | undefined
  /** The cause of the last poll; undefined if something other than this schedule triggered it. */
  #lastPollCause: ScheduledPoll['cause'] | undefined

  constructor(isSubscribed: () => boolean) {
    this.#isSubscribed = isSubscribed
  }

  /**
   * Records the store's reply to an attempt. `expiresInMs` is the time until the next lease expires, or -1 or
   * `Infinity` if no lease will expire. If it is undefined, the previously recorded expiry time is kept.
   */
  recordReply(
    nowMs: number,
    expiresInMs: number | undefined,
    limits: Omit<RetryPlan, 'expiresInMs'> = DEFAULT_DELAY_LIMITS,
  ): void {
    this.#nextPollDelay = undefined
    this.#delayLimits = limits
    if (expiresInMs === undefined) return
    if (expiresInMs > this.#minExpiryDelayMs) this.#minExpiryDelayMs = limits.minDelayMs
    else if (this.#lastPollCause === 'expiry') {
      this.#minExpiryDelayMs = Math.min(this.#minExpiryDelayMs * 2, DEFAULT_MAX_POLL_MS)
      // Double the delay only once per poll, even if several replies follow that poll.
      this.#lastPollCause = undefined
    }
    this.#minExpiryDelayMs = Math.max(limits.minDelayMs, this.#minExpiryDelayMs)
    this.#expiryAtMs = expiresInMs < 0 ? Infinity : nowMs + Math.max(expiresInMs + 1, this.#minExpiryDelayMs)
  }

  /**
   * Records a notification. The lock's state has changed, so the minimum delay before a poll returns to its
   * initial value.
   */
  recordMessage(): void {
    this.#minExpiryDelayMs = this.#delayLimits.minDelayMs
    this.#lastPollCause = undefined
  }

  /**
   * Shortens the interval, or a queue that never empties would get only two grants a second. The next hold is probably
   * as long as the last one, so long holds cause no further polls.
   */
  recordGrant(nowMs: number): void {
    if (this.#waitingSinceMs === undefined) return
    this.#shortenInterval((nowMs - this.#waitingSinceMs) * RESTART_FRACTION)
    this.#waitingSinceMs = undefined
  }

  /** Continues at the pace of the queue that was ahead of this one. Returns true if that is faster. */
  continueFrom(previous: PollSchedule, nowMs: number): boolean {
    this.#waitingSinceMs = previous.#waitingSinceMs ?? nowMs
    return this.#shortenInterval(previous.#unsubscribedPollIntervalMs)
  }

  /** Restarts fast polling, because the subscription is down. */
  recordSubscriptionDown(): void {
    this.#unsubscribedPollIntervalMs = UNSUBSCRIBED_INITIAL_POLL_MS
    this.#nextPollDelay = undefined
  }

  /** Returns the time and cause of the next poll. A notification may wake the queue before then. */
  next(nowMs: number, options: PollOptions): ScheduledPoll {
    const { startMs, intervalMs, maxDelayMs } = (this.#nextPollDelay ??= this.#planDelay(
      nowMs,
      options.backoff,
    ))
    const { pollMs } = options
    const isCapped = this.#delayLimits.strictMax === true || options.includesDefault === true
    const maxIntervalMs = isCapped ? Math.min(maxDelayMs, pollMs ?? Infinity) : (pollMs ?? maxDelayMs)
    const delayMs = Math.min(intervalMs, maxIntervalMs)
    let pollAtMs = startMs + delayMs
    if (options.aligned === true && delayMs === DEFAULT_MAX_POLL_MS) pollAtMs -= pollAtMs % ALIGNMENT_MS
    return this.#expiryAtMs < pollAtMs && options.backoff === undefined
      ? { atMs: this.#expiryAtMs, cause: 'expiry' }
      : { atMs: pollAtMs, cause: 'poll' }
  }

  /** Records the cause of the poll that starts now; undefined if this schedule did not trigger it. */
  recordPoll(cause: ScheduledPoll['cause'] | undefined): void {
    this.#lastPollCause = cause
    if (cause === 'expiry') this.#expiryAtMs = Infinity
  }

  #planDelay(startMs: number, backoff: BackoffDelays | undefined): PollDelay {
    if (backoff !== undefined) return { startMs, intervalMs: backoff.next(), maxDelayMs: Infinity }
    this.#waitingSinceMs ??= startMs
    const { maxDelayMs, minDelayMs, jitter } = this.#delayLimits
    // Without jitter, waiters that were woken together would keep polling together. A waiter that was last
    // woken by its own poll timer is already out of step with the others, and needs no jitter.
    const jitterFactor = jitter === true && this.#lastPollCause !== 'poll' ? 1 - Math.random() / 2 : 1
    return {
      startMs,
      intervalMs: this.#isSubscribed() ? Infinity : Math.max(this.#nextPollIntervalMs(), minDelayMs),
      maxDelayMs: maxDelayMs * jitterFactor,
    }
  }

  #shortenInterval(intervalMs: number): boolean {
    if (intervalMs >= this.#unsubscribedPollIntervalMs) return false
    this.#unsubscribedPollIntervalMs = Math.max(intervalMs, UNSUBSCRIBED_INITIAL_POLL_MS)
    return true
  }

  #nextPollIntervalMs(): number {
    const intervalMs = this.#unsubscribedPollIntervalMs
    this.#unsubscribedPollIntervalMs = Math.min(intervalMs * 1.5, UNSUBSCRIBED_MAX_POLL_MS)
    return intervalMs * (0.75 + Math.random() / 2)
  }
}
