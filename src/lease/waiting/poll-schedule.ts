import type { WakeupEvent } from '../../diagnostics.js'
import type { BackoffPauses } from '../targets/backoff.js'

/**
 * The default limit on the pause between checks, so that a lost message costs seconds and not a whole lease.
 */
export const CAP_MS = 5_000
/** Without a subscription, the poll interval grows by half each time, from the first value to the last. */
const FIRST_POLL_MS = 20
const LAST_POLL_MS = 500
/** The shortest pause before checking for an expiry. It doubles while the expected expiry fails to happen. */
const FLOOR_MS = 5

/** When a waiter retries if no message wakes it. */
export interface RetryPlan {
  /** The time until the next expected expiry; -1 if none is known. */
  readonly untilMs: number
  /** The shortest pause before checking for that expiry. It grows while the expiry fails to happen. */
  readonly floorMs: number
  /** The longest pause, unless the caller sets `pollInterval`. */
  readonly capMs: number
  /** `pollInterval` can only shorten `capMs`. */
  readonly strict?: true
  /** Adds jitter, because many waiters may have the same plan. */
  readonly spread?: true
}

/** What a waiter has asked for. */
export interface LookWishes {
  /** The option `pollInterval`. */
  readonly pollMs: number | undefined
  /** The waiter's back-off, for lock types that publish no releases. */
  readonly pauses?: BackoffPauses | undefined
}

/** When to check next, and why. */
export interface Look {
  readonly atMs: number
  readonly cause: Extract<WakeupEvent['cause'], 'expiry' | 'poll'>
}

/** The pause until the next poll. */
interface Pause {
  readonly fromMs: number
  /** The polling or back-off interval; `Infinity` while waiting for a message. */
  readonly longestMs: number
  /** The upper limit, unless the caller sets `pollInterval`. */
  readonly capMs: number
}

const USUAL: Omit<RetryPlan, 'untilMs'> = { floorMs: FLOOR_MS, capMs: CAP_MS }

/**
 * Plans when a queue checks the engine without a message: when a holder's TTL runs out, occasionally while
 * subscribed, and often while not. A plan stays fixed until the engine answers again. Otherwise callers that
 * join and leave could postpone the check forever.
 */
export class LookPlan {
  readonly #hears: () => boolean
  #terms = USUAL
  #pollMs = FIRST_POLL_MS
  #floorMs = FLOOR_MS
  #expiryAtMs = Infinity
  /** The pause until the next poll. Cleared when the engine answers. */
  #pause: Pause | undefined
  /** The cause of the last check, if this plan triggered it. */
  #looked: Look['cause'] | undefined

  /** `hears` returns whether messages are being delivered. */
  constructor(hears: () => boolean) {
    this.#hears = hears
  }

  /**
   * Records a reply. `untilMs` is the time until the next expiry: -1 or `Infinity` if there is none, or
   * undefined if it was not reported, which keeps the previous value.
   */
  answered(nowMs: number, untilMs: number | undefined, terms: Omit<RetryPlan, 'untilMs'> = USUAL): void {
    this.#pause = undefined
    this.#terms = terms
    if (untilMs === undefined) return
    if (untilMs > this.#floorMs) this.#floorMs = terms.floorMs
    else if (this.#looked === 'expiry') {
      this.#floorMs = Math.min(this.#floorMs * 2, CAP_MS)
      // Double the floor only once per premature check.
      this.#looked = undefined
    }
    this.#floorMs = Math.max(terms.floorMs, this.#floorMs)
    this.#expiryAtMs = untilMs < 0 ? Infinity : nowMs + Math.max(untilMs + 1, this.#floorMs)
  }

  /** Resets the floor after a message, since the overdue event has now happened. */
  heard(): void {
    this.#floorMs = this.#terms.floorMs
    this.#looked = undefined
  }

  /** Restarts fast polling, because the subscription is down. */
  silenced(): void {
    this.#pollMs = FIRST_POLL_MS
    this.#pause = undefined
  }

  /** The next check, unless something wakes the queue first. */
  next(nowMs: number, wishes: LookWishes): Look {
    const { fromMs, longestMs, capMs } = (this.#pause ??= this.#planned(nowMs, wishes.pauses))
    const { pollMs } = wishes
    const mostMs = this.#terms.strict === true ? Math.min(capMs, pollMs ?? Infinity) : (pollMs ?? capMs)
    const pollAtMs = fromMs + Math.min(longestMs, mostMs)
    return this.#expiryAtMs < pollAtMs && wishes.pauses === undefined
      ? { atMs: this.#expiryAtMs, cause: 'expiry' }
      : { atMs: pollAtMs, cause: 'poll' }
  }

  /** Records the cause of the check that starts now; undefined if this plan did not trigger it. */
  looks(cause: Look['cause'] | undefined): void {
    this.#looked = cause
    if (cause === 'expiry') this.#expiryAtMs = Infinity
  }

  #planned(fromMs: number, pauses: BackoffPauses | undefined): Pause {
    if (pauses !== undefined) return { fromMs, longestMs: pauses.next(), capMs: Infinity }
    const { capMs, floorMs, spread } = this.#terms
    // Without jitter, waiters that were woken together would keep polling together. A waiter that last woke
    // on its own poll is already offset.
    const part = spread === true && this.#looked !== 'poll' ? 1 - Math.random() / 2 : 1
    return {
      fromMs,
      longestMs: this.#hears() ? Infinity : Math.max(this.#nextPoll(), floorMs),
      capMs: capMs * part,
    }
  }

  #nextPoll(): number {
    const ms = this.#pollMs
    this.#pollMs = Math.min(ms * 1.5, LAST_POLL_MS)
    return ms * (0.75 + Math.random() / 2)
  }
}
