import type { Clock } from '../../../util/clock.js'
import type { Call } from '../../commands/call.js'
import type { Rest } from '../poll-timer.js'

/** A fleet of up to four instances never rests. */
const MIN_RIVALS = 4
const COUNT_INTERVAL_MS = 1_000
/** Rests grow with the crowd, so that its size does not change how many attempts it sends in a second. */
const REST_PER_RIVAL_MS = 2
/** A rest is divided by the races lost in a row, up to this many. Otherwise new callers would keep passing the old ones. */
const MAX_REST_DIVISOR = 4
const MAX_REST_MS = 250
/** A caller reacts to every release for this last part of its `waitTime`. */
const FINAL_STRETCH_MS = 250
/** A signal may abort at any time. One that has lasted this long is taken for a patient caller's. */
const SHORT_SIGNAL_MS = 1_000
/**
 * A notification and the attempt that it causes leave the permit unused for a round trip. If releases are at most this
 * many round trips apart, that costs enough to justify attempts at random times.
 */
const SHORT_TURN_ROUND_TRIPS = 6

export type QueuedCaller = Pick<Call, 'options' | 'waitedMs' | 'remainingMs'>

/**
 * Keeps a crowd of waiting instances from all asking after each release. One that has lost such a race rests for
 * a random time, and then answers all the releases that it has heard with one attempt. The store counts the rivals,
 * because two busy instances lose as many races as a crowd does. If it cannot count them, nobody rests.
 */
export class Crowd {
  readonly #clock: Clock
  readonly #countRivals: () => Promise<number | undefined>
  #rivals = 0
  #countedAtMs = -Infinity
  #lostRaces = 0
  /** The releases since the first one, or since the last grant. Their mean distance is the length of a turn. */
  #releases = 0
  #sinceMs: number

  constructor(clock: Clock, countRivals: () => Promise<number | undefined>) {
    this.#clock = clock
    this.#countRivals = countRivals
    this.#sinceMs = clock.now()
  }

  recordRelease(): void {
    this.#releases += 1
  }

  recordGrant(): void {
    this.#lostRaces = 0
    this.#releases = 0
    this.#sinceMs = this.#clock.now()
  }

  /** Records that an attempt found too few permits after a release. Returns the rest that the `callers` can afford, if any. */
  recordLostRace(sentAtMs: number, callers: Iterable<QueuedCaller>): Rest | undefined {
    this.#lostRaces += 1
    const affordableMs = affordableRestMs(callers)
    if (affordableMs <= 0) return undefined
    const nowMs = this.#clock.now()
    this.#countIfDue(nowMs)
    if (this.#rivals < MIN_RIVALS) return undefined
    const divisor = Math.min(this.#lostRaces, MAX_REST_DIVISOR)
    const limitMs = Math.min((this.#rivals * REST_PER_RIVAL_MS) / divisor, affordableMs)
    const turnMs = (nowMs - this.#sinceMs) / this.#releases
    const endsWithPoll = turnMs <= SHORT_TURN_ROUND_TRIPS * (nowMs - sentAtMs)
    return { untilMs: nowMs + Math.random() * limitMs, endsWithPoll }
  }

  #countIfDue(nowMs: number): void {
    if (nowMs - this.#countedAtMs < COUNT_INTERVAL_MS) return
    this.#countedAtMs = nowMs
    void this.#countRivals().then((rivals = 0) => {
      this.#rivals = rivals
    })
  }
}

function affordableRestMs(callers: Iterable<QueuedCaller>): number {
  let limitMs = MAX_REST_MS
  for (const { options, waitedMs, remainingMs } of callers) {
    limitMs = Math.min(limitMs, remainingMs - FINAL_STRETCH_MS)
    if (limitMs <= 0 || (options.signal !== undefined && waitedMs < SHORT_SIGNAL_MS)) return 0
  }
  return limitMs
}
