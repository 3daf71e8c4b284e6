import type { Clock } from '../../../util/clock.ts'
import type { Call } from '../../commands/call.ts'
import type { Rest } from '../poll-timer.ts'
import type { ObservableGrant } from './backfill.ts'

/** A fleet of up to four instances never rests. */
const MIN_RIVALS = 4
const SURVEY_INTERVAL_MS = 1_000
/** Rests grow with the crowd, so that its size does not change how many attempts it sends in a second. */
const REST_PER_RIVAL_MS = 2
/** A rest is divided by the races lost in a row, up to this many. Otherwise new callers would keep passing the old ones. */
const MAX_REST_DIVISOR = 4
const MAX_REST_MS = 250
/** A rest in a presumed crowd lasts up to this many round trips, so it grows as the server slows down. */
const PRESUMED_REST_ROUND_TRIPS = 30
/** A caller reacts to every release for this last part of its `waitTime`. */
const FINAL_STRETCH_MS = 250
/** A signal may abort at any time. One that has lasted this long is taken for a patient caller's. */
const SHORT_SIGNAL_MS = 1_000
/** A notification leaves the permit unused for a round trip. In turns up to this long, that justifies a poll without one. */
const SHORT_TURN_ROUND_TRIPS = 6

type CountRivals = () => Promise<number | undefined>

export type QueuedCaller = Pick<Call, 'options' | 'startedMs' | 'deadlineMs'>

/**
 * Keeps a crowd of waiting instances from all asking after each release. One that has lost such a race rests for
 * a random time, and then answers all the releases that it has heard with one attempt. The store counts the rivals,
 * because two busy instances lose as many races as a crowd does. If it cannot count them, nobody rests.
 *
 * PostgreSQL counts no rivals, but races cost it most. There an instance presumes a crowd if it hears of many releases for
 * each of its own grants. While it holds permits, it then rests, and takes every second release of its own back, which
 * notifies nobody. An instance without permits does neither, so it gets fewer chances, but wins more of them.
 */
export class Crowd {
  readonly #clock: Clock
  /** Undefined if a crowd is presumed instead. */
  readonly #countRivals: CountRivals | undefined
  #rivals = 0
  #isPresumed = false
  #heldCount = 0
  #sinceSurvey = { releases: 0, grants: 0 }
  #surveyedAtMs = -Infinity
  /** When all queued callers can afford a rest. Those that have left count until the next survey. */
  #patience = { fromMs: -Infinity, untilMs: Infinity }
  /** What has happened since the first release, or since the last grant. */
  #streak: { readonly sinceMs: number; releases: number; lostRaces: number }

  constructor(clock: Clock, countRivals: CountRivals | undefined) {
    this.#clock = clock
    this.#countRivals = countRivals
    this.#streak = { sinceMs: clock.now(), releases: 0, lostRaces: 0 }
  }

  recordCaller({ options, startedMs, deadlineMs }: QueuedCaller): void {
    const patience = this.#patience
    if (options.signal !== undefined) patience.fromMs = Math.max(patience.fromMs, startedMs + SHORT_SIGNAL_MS)
    patience.untilMs = Math.min(patience.untilMs, deadlineMs - FINAL_STRETCH_MS)
  }

  recordRelease(): void {
    this.#streak.releases += 1
    this.#sinceSurvey.releases += 1
  }

  /** Whether the instance holds permits in a presumed crowd. */
  get holdsBack(): boolean {
    return this.#isPresumed && this.#heldCount > 0
  }

  recordGrant(grant?: ObservableGrant): void {
    this.#sinceSurvey.grants += 1
    if (grant !== undefined && this.#countRivals === undefined) {
      this.#heldCount += 1
      grant.onceEnded(() => (this.#heldCount -= 1))
    }
    this.#streak = { sinceMs: this.#clock.now(), releases: 0, lostRaces: 0 }
  }

  /** Records that an attempt found too few permits after a release. Returns the rest that the `callers` can afford, if any. */
  recordLostRace(sentAtMs: number, callers: Iterable<QueuedCaller>): Rest | undefined {
    const nowMs = this.#clock.now()
    const divisor = Math.min(++this.#streak.lostRaces, MAX_REST_DIVISOR)
    if (nowMs - this.#surveyedAtMs >= SURVEY_INTERVAL_MS) this.#survey(nowMs, callers)
    if ((this.#rivals < MIN_RIVALS && !this.holdsBack) || !this.#isPatient(nowMs)) return undefined
    const limitMs = Math.min(
      this.holdsBack
        ? PRESUMED_REST_ROUND_TRIPS * (nowMs - sentAtMs)
        : (this.#rivals * REST_PER_RIVAL_MS) / divisor,
      MAX_REST_MS,
      this.#patience.untilMs - nowMs,
    )
    const turnMs = (nowMs - this.#streak.sinceMs) / this.#streak.releases
    const endsWithPoll = turnMs <= SHORT_TURN_ROUND_TRIPS * (nowMs - sentAtMs)
    return { untilMs: nowMs + Math.random() * limitMs, endsWithPoll }
  }

  /** Reads the whole queue and asks the store, which would both cost too much at each lost race. */
  #survey(nowMs: number, callers: Iterable<QueuedCaller>): void {
    this.#surveyedAtMs = nowMs
    this.#patience = { fromMs: -Infinity, untilMs: Infinity }
    for (const caller of callers) this.recordCaller(caller)
    const { releases, grants } = this.#sinceSurvey
    this.#sinceSurvey = { releases: 0, grants: 0 }
    if (this.#countRivals === undefined) this.#isPresumed = releases > MIN_RIVALS * (grants + 1)
    else if (this.#isPatient(nowMs)) void this.#countRivals().then((rivals = 0) => (this.#rivals = rivals))
    else this.#rivals = 0
  }

  #isPatient(nowMs: number): boolean {
    return nowMs >= this.#patience.fromMs && nowMs < this.#patience.untilMs
  }
}
