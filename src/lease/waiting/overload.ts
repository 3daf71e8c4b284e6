import type { Clock } from '../../util/clock.ts'
import { isError } from '../../util/errors.ts'
import type { Call } from '../commands/call.ts'
import type { Callers } from '../commands/callers.ts'

/** A queue is stuck when this many callers have timed out during their attempts, without a grant between them. */
const MAX_WASTED_ATTEMPTS = 3
/** An abort that is no `TimeoutError` may be a client that has disconnected, so it takes more of those. */
const WEIGHT_OF_OTHER_ABORTS = 1 / 4
/** The time that a caller must have left is at most this share of the limit, so that the newest callers have it. */
const MAX_SHARE_OF_LIMIT = 7 / 8
/** Once overload has lasted for a whole limit, a caller must have this much time left, or this share of the limit. */
const LASTING_ENOUGH_MS = 500
const LASTING_SHARE_OF_LIMIT = 3 / 4
/** A signal that has lasted this many times as long as the one that aborted last is no longer expected to abort. */
const OUTLASTED_FACTOR = 1.1
/** If a grant shows that the time is enough for this many attempts, it was a stall of the store that wasted them. */
const MAX_ENOUGH_ATTEMPTS = 16

/** What the attempts that got a queue stuck have shown. */
interface Episode {
  /** Usually when it has lasted for a whole limit. Before that, it may be the backlog of a stall, which can nearly all be served. */
  readonly lastingFromMs: number
  endsAtMs: number
  /** The age at which the callers give up. */
  limitMs: number
  /** A signal has no deadline, so the age at which others have aborted stands in for it. */
  abortAgeMs: number
  /** The time that an attempt seems to need, and when it was last doubled. */
  enoughMs: number
  raisedAtMs: number
}

/**
 * Decides which callers a queue passes over. In a steady stream of calls with a limit, the oldest is always about to
 * give up. Its attempt would end with it and be undone, so in arrival order nobody would be served.
 *
 *     arrival order ──stuck──▶ late callers are passed over ──┐ still stuck: the time
 *           ▲                            │         ▲          │ that is enough doubles
 *           └─ they stop giving up, or a ┘         └──────────┘
 *              stalled store answers again
 *
 * Late callers keep their places, and get their turn if nobody else wants it, or once they are no longer late.
 */
export class Overload<C extends Call> {
  readonly #clock: Clock
  readonly #callers: Callers<C>
  #wastedCount = 0
  #wasGrantPartial = false
  #episode: Episode | undefined
  /** Where the search for the next head goes on. Searching from the front each time would take quadratic time. */
  #lastPassed: C | undefined
  /** Callers that share a signal, as for a shutdown, keep their order: those behind a late one are late too. */
  #passedBySignal: WeakMap<AbortSignal, Set<C>> | undefined

  constructor(clock: Clock, callers: Callers<C>) {
    this.#clock = clock
    this.#callers = callers
  }

  get isActive(): boolean {
    return this.#current !== undefined
  }

  /**
   * Records a grant whose attempt began at `startedAtMs`. It is partial if a multi-lock takes its members one by one.
   * Arrival order then returns until the queue is stuck again, or the heads of two queues would keep taking one member each.
   */
  recordGrant(startedAtMs: number, isPartial = false): void {
    this.#wastedCount = 0
    this.#wasGrantPartial = isPartial
    if (this.#episode === undefined) return
    const attemptMs = Math.max(1, this.#clock.now() - startedAtMs)
    if (this.#episode.enoughMs > MAX_ENOUGH_ATTEMPTS * attemptMs) this.#episode = undefined
  }

  /** Records an attempt that got no reply. It was wasted if its caller has given up. */
  recordFailure(call: C, startedAtMs: number): void {
    const { wholeCall } = call
    const { fired, overdue, reason, waitedMs, options } = wholeCall
    if (!fired && !overdue) return
    this.#wastedCount += !fired || isTimeout(reason) ? 1 : WEIGHT_OF_OTHER_ABORTS
    if (!this.#isStuck) return
    const nowMs = this.#clock.now()
    // A multi-lock may need several attempts, so a short time is never enough.
    const episode = (this.#episode =
      this.#current ?? newEpisode(wholeCall === call ? nowMs + waitedMs : nowMs))
    // Attempts that were in flight together count as one.
    if (startedAtMs < episode.raisedAtMs) return
    // A first attempt can outlast a very short `waitTime`.
    episode.limitMs = Math.min(waitedMs, options.waitTimeMs)
    if (fired) episode.abortAgeMs = waitedMs
    const doubledMs = 2 * Math.max(episode.enoughMs, nowMs - startedAtMs, 1)
    episode.enoughMs = Math.min(doubledMs, episode.limitMs * MAX_SHARE_OF_LIMIT)
    episode.raisedAtMs = nowMs
    this.#prolong(episode, waitedMs)
    this.#lastPassed = undefined
  }

  /** Call this before the caller is removed. If it is the head, the oldest caller that is not late takes its place. */
  recordDeparture(call: C): void {
    if (call === this.#lastPassed) this.#lastPassed = undefined
    const { fired, overdue, waitedMs, options } = call.wholeCall
    if (this.#episode !== undefined && (fired || overdue) && this.isLate(call))
      this.#prolong(this.#episode, waitedMs)
    if (options.signal !== undefined) this.#passedBySignal?.get(options.signal)?.delete(call)
    if (call === this.#callers.first && (this.#isStuck || !this.#wasGrantPartial)) this.#promoteNextHead()
  }

  /** Whether the queue is overloaded, and the caller is about to give up. */
  isLate(call: C): boolean {
    const episode = this.#current
    if (episode === undefined) return false
    const { lastingFromMs, limitMs, abortAgeMs, enoughMs } = episode
    const lastingMs = Math.min(LASTING_ENOUGH_MS, limitMs * LASTING_SHARE_OF_LIMIT)
    const neededMs = Math.max(enoughMs, this.#clock.now() < lastingFromMs ? 0 : lastingMs)
    const { options, remainingMs, waitedMs } = call.wholeCall
    if (remainingMs < neededMs) return true
    if (options.signal === undefined) return false
    const isAboutToAbort = waitedMs > abortAgeMs - neededMs && waitedMs < abortAgeMs * OUTLASTED_FACTOR
    const [passed] = this.#passedBySignal?.get(options.signal) ?? []
    if (!isAboutToAbort && passed?.isOlderThan(call) !== true) return false
    this.#passedBySignal ??= new WeakMap()
    this.#passedBySignal.getOrInsertComputed(options.signal, () => new Set()).add(call)
    return true
  }

  get #current(): Episode | undefined {
    const episode = this.#episode
    return episode !== undefined && this.#clock.now() < episode.endsAtMs ? episode : undefined
  }

  get #isStuck(): boolean {
    return this.#wastedCount >= MAX_WASTED_ATTEMPTS
  }

  #prolong(episode: Episode, ms: number): void {
    episode.endsAtMs = Math.max(episode.endsAtMs, this.#clock.now() + ms)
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

function newEpisode(lastingFromMs: number): Episode {
  return { lastingFromMs, endsAtMs: 0, limitMs: 0, abortAgeMs: 0, enoughMs: 0, raisedAtMs: -Infinity }
}

function isTimeout(reason: unknown): boolean {
  return isError(reason) && reason.name === 'TimeoutError'
}
