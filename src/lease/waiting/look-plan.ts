import type { WakeupEvent } from '../../diagnostics.js'
import type { BackoffPauses } from '../targets/backoff.js'

/** The longest pause between two looks where the caller says nothing, so that a lost message costs seconds and not a whole lease. */
export const CAP_MS = 5_000
/** Pauses without messages grow from the first to the last by half each time. */
const FIRST_POLL_MS = 20
const LAST_POLL_MS = 500
/** The shortest pause before a look at an expiry; doubled while what was due does not come. */
const FLOOR_MS = 5

/** When a waiter that nobody wakes looks again. */
export interface RetryPlan {
  /** Until something is due; -1: nothing that is known of. */
  readonly untilMs: number
  /** The shortest pause before that; it grows while what was due does not come. */
  readonly floorMs: number
  /** The longest pause, unless the caller wants another. */
  readonly capMs: number
  /** The caller can only shorten it. */
  readonly strict?: true
  /** Many may have the same plan: they must not all look at one moment. */
  readonly spread?: true
}

/** What a waiter has asked for. */
export interface LookWishes {
  /** The option `pollInterval`. */
  readonly pollMs: number | undefined
  /** Its pauses, where nobody tells of a release. */
  readonly pauses?: BackoffPauses | undefined
}

/** When to look, and what for. */
export interface Look {
  readonly atMs: number
  readonly cause: Extract<WakeupEvent['cause'], 'expiry' | 'poll'>
}

/** The time until the next look without a reason. */
interface Pause {
  readonly fromMs: number
  /** What there is to wait for; `Infinity`: a message. */
  readonly longestMs: number
  /** So long at most, unless the caller wants something else. */
  readonly capMs: number
}

const USUAL: Omit<RetryPlan, 'untilMs'> = { floorMs: FLOOR_MS, capMs: CAP_MS }

/**
 * When the callers of one queue look by themselves: when a holder's time is over, now and then while messages come, and
 * often while there are none. A plan lasts until the engine has answered again: else callers that come and leave would put
 * the look off for ever.
 */
export class LookPlan {
  readonly #hears: () => boolean
  #terms = USUAL
  #pollMs = FIRST_POLL_MS
  #floorMs = FLOOR_MS
  #expiryAtMs = Infinity
  /** The pause until the next look without a reason; undefined: the engine has answered since it was planned. */
  #pause: Pause | undefined
  /** The last look came by itself, for this reason. */
  #looked: Look['cause'] | undefined

  /** `hears`: whether messages come. */
  constructor(hears: () => boolean) {
    this.#hears = hears
  }

  /**
   * The engine has answered. `untilMs`: how long it is until something expires; -1 or `Infinity`: nothing does; undefined:
   * that was not told, and what was known before counts.
   */
  answered(nowMs: number, untilMs: number | undefined, terms: Omit<RetryPlan, 'untilMs'> = USUAL): void {
    this.#pause = undefined
    this.#terms = terms
    if (untilMs === undefined) return
    if (untilMs > this.#floorMs) this.#floorMs = terms.floorMs
    else if (this.#looked === 'expiry') {
      this.#floorMs = Math.min(this.#floorMs * 2, CAP_MS)
      // One look that came too early counts once.
      this.#looked = undefined
    }
    this.#floorMs = Math.max(terms.floorMs, this.#floorMs)
    this.#expiryAtMs = untilMs < 0 ? Infinity : nowMs + Math.max(untilMs + 1, this.#floorMs)
  }

  /** There was a message: whatever was due late has come. */
  heard(): void {
    this.#floorMs = this.#terms.floorMs
    this.#looked = undefined
  }

  /** No more messages come: the next look is soon. */
  silenced(): void {
    this.#pollMs = FIRST_POLL_MS
    this.#pause = undefined
  }

  /** The next look, if nothing else happens before. */
  next(nowMs: number, wishes: LookWishes): Look {
    const { fromMs, longestMs, capMs } = (this.#pause ??= this.#planned(nowMs, wishes.pauses))
    const { pollMs } = wishes
    const mostMs = this.#terms.strict === true ? Math.min(capMs, pollMs ?? Infinity) : (pollMs ?? capMs)
    const pollAtMs = fromMs + Math.min(longestMs, mostMs)
    return this.#expiryAtMs < pollAtMs && wishes.pauses === undefined
      ? { atMs: this.#expiryAtMs, cause: 'expiry' }
      : { atMs: pollAtMs, cause: 'poll' }
  }

  /** The waiter looks because of that; undefined: for another reason. */
  looks(cause: Look['cause'] | undefined): void {
    this.#looked = cause
    if (cause === 'expiry') this.#expiryAtMs = Infinity
  }

  #planned(fromMs: number, pauses: BackoffPauses | undefined): Pause {
    if (pauses !== undefined) return { fromMs, longestMs: pauses.next(), capMs: Infinity }
    const { capMs, floorMs, spread } = this.#terms
    // Those who were woken together would look together from then on. Whoever has a moment of its own keeps it.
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
