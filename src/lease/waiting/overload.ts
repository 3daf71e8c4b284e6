import type { Clock } from '../../util/clock.ts'
import { isError } from '../../util/errors.ts'
import type { Call } from '../commands/call.ts'
import type { Callers } from '../commands/callers.ts'

/** An overload begins when this many callers have timed out during their attempts, without a grant between them. */
const MAX_WASTED_ATTEMPTS = 3
/** An abort that is no `TimeoutError` may be a client that has disconnected, so it takes more of those. */
const WEIGHT_OF_OTHER_ABORTS = 1 / 4
/** The time that a caller must have left is at most this share of the limit, so that the newest callers have it. */
const MAX_SHARE_OF_LIMIT = 7 / 8
/** A signal that has lasted this many times as long as the one that aborted last is no longer expected to abort. */
const OUTLASTED_FACTOR = 1.1
/** If a grant shows that the time is enough for this many attempts, it was a stall of the store that wasted them. */
const MAX_ENOUGH_ATTEMPTS = 16

/**
 * Decides which callers a queue passes over. In a steady stream of calls with a limit, the oldest is always about to
 * give up. Its attempt would end with it and be undone, so in arrival order nobody would be served.
 *
 *     arrival order ──three wasted attempts──▶ late callers are passed over ──┐ each further wasted attempt
 *           ▲                                        │          ▲             │ doubles the time that is enough
 *           └── they stop giving up, or a ───────────┘          └─────────────┘
 *               stalled store answers again
 *
 * Late callers keep their places, and get their turn if nobody else wants it, or once they are no longer late.
 */
export class Overload<C extends Call> {
  readonly #clock: Clock
  readonly #callers: Callers<C>
  #wastedCount = 0
  #isPaused = false
  #endsAtMs = -Infinity
  /** A caller with less time left than this is late. */
  #enoughMs = 0
  #raisedAtMs = -Infinity
  /** A signal has no deadline, so this age, at which the last one wasted an attempt, stands in for it. */
  #abortAgeMs = -Infinity
  /** Where the search for the next head goes on. Searching from the front each time would take quadratic time. */
  #lastPassed: C | undefined
  /** Callers that share a signal, as for a shutdown, keep their order: those behind a late one are late too. */
  #passedBySignal: WeakMap<AbortSignal, Set<C>> | undefined

  constructor(clock: Clock, callers: Callers<C>) {
    this.#clock = clock
    this.#callers = callers
  }

  get isActive(): boolean {
    return this.#enoughMs > 0 && this.#clock.now() < this.#endsAtMs
  }

  /** Records a grant whose attempt began at `startedAtMs`. */
  recordGrant(startedAtMs: number): void {
    this.#wastedCount = 0
    this.#isPaused = false
    if (this.#enoughMs > MAX_ENOUGH_ATTEMPTS * Math.max(1, this.#clock.now() - startedAtMs))
      this.#enoughMs = 0
  }

  /**
   * Records the grant of one member to a multi-lock that takes its members one by one. If every queue passed over its
   * late callers, their heads would keep taking one member each. So arrival order returns until it has wasted attempts again.
   */
  recordPartialGrant(call: C, startedAtMs: number): void {
    this.#wastedCount = 0
    this.#isPaused = true
    if (this.isActive) call.wholeCall.onceEnded(() => this.recordFailure(call, startedAtMs))
  }

  /** Records an attempt that got no reply. It was wasted if its caller has given up. */
  recordFailure({ wholeCall }: C, startedAtMs: number): void {
    const { fired, overdue, reason, waitedMs } = wholeCall
    if (!fired && !overdue) return
    this.#wastedCount += !fired || isTimeout(reason) ? 1 : WEIGHT_OF_OTHER_ABORTS
    if (!this.isActive) {
      if (this.#wastedCount < MAX_WASTED_ATTEMPTS) return
      this.#enoughMs = 0
      this.#raisedAtMs = this.#abortAgeMs = -Infinity
    }
    // Attempts that were in flight together count as one.
    if (startedAtMs < this.#raisedAtMs) return
    const nowMs = (this.#raisedAtMs = this.#clock.now())
    const doubledMs = 2 * Math.max(this.#enoughMs, nowMs - startedAtMs, 1)
    this.#enoughMs = Math.min(doubledMs, waitedMs * MAX_SHARE_OF_LIMIT)
    if (fired) this.#abortAgeMs = waitedMs
    this.#endsAtMs = nowMs + waitedMs
    this.#lastPassed = undefined
  }

  /** Call this before the caller is removed. If it is the head, the oldest caller that is not late takes its place. */
  recordDeparture(call: C): void {
    if (call === this.#lastPassed) this.#lastPassed = undefined
    const { fired, overdue, waitedMs, options } = call.wholeCall
    if (this.isLate(call) && (fired || overdue)) this.#endsAtMs = this.#clock.now() + waitedMs
    if (options.signal !== undefined) this.#passedBySignal?.get(options.signal)?.delete(call)
    if (call === this.#callers.first && (!this.#isPaused || this.#wastedCount >= MAX_WASTED_ATTEMPTS))
      this.#promoteNextHead()
  }

  /** Whether the queue is overloaded, and the caller is about to give up. */
  isLate(call: C): boolean {
    if (!this.isActive) return false
    const { options, remainingMs, waitedMs } = call.wholeCall
    if (remainingMs < this.#enoughMs) return true
    if (options.signal === undefined) return false
    const isAboutToAbort =
      waitedMs > this.#abortAgeMs - this.#enoughMs && waitedMs < this.#abortAgeMs * OUTLASTED_FACTOR
    const [passed] = this.#passedBySignal?.get(options.signal) ?? []
    if (!isAboutToAbort && passed?.isOlderThan(call) !== true) return false
    this.#passedBySignal ??= new WeakMap()
    this.#passedBySignal.getOrInsertComputed(options.signal, () => new Set()).add(call)
    return true
  }

  #promoteNextHead(): void {
    const callers = this.#callers
    let next = callers.second
    if (next === undefined || !this.isLate(next)) return
    for (next = this.#lastPassed ?? next; next !== undefined && this.isLate(next); next = callers.after(next))
      this.#lastPassed = next
    if (next === undefined) return
    callers.delete(next)
    callers.add(next, () => true)
  }
}

function isTimeout(reason: unknown): boolean {
  return isError(reason) && reason.name === 'TimeoutError'
}
