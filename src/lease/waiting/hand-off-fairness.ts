import type { Clock, Timer } from '../../util/clock.js'
import { afterTurns } from '../../util/defer.js'

/** After this time other processes get their turn, however short the queue is. */
const LONGEST_MS = 10

/** The turns allowed in a row when no other process waits. The limit lets this process do other work. */
const TURNS_ALONE = 64

/** A run of hand-offs among callers of one process, during which no other process can get the lock. */
export class LocalTurns {
  #left: number
  readonly #untilMs: number

  /**
   * Allows one turn per waiting caller, or more if no other process waits. The time limit runs from the
   * grant.
   */
  constructor(waiting: number, grantedAtMs: number, alone: boolean) {
    this.#left = alone ? Math.max(waiting, TURNS_ALONE) : waiting
    this.#untilMs = grantedAtMs + LONGEST_MS
  }

  /** Takes the next turn. Returns false if the run is over. */
  take(nowMs: number): boolean {
    if (this.#left === 0 || nowMs >= this.#untilMs) return false
    this.#left -= 1
    return true
  }
}

/** What a {@link Yielding} works with. */
export interface YieldingSetting {
  readonly clock: Clock
  /** The number of other subscribers to releases; undefined if unknown. */
  readonly others: () => Promise<number | undefined>
  /** Called when it is this process's turn again. */
  readonly onOver: () => void
}

const TRIPS = 3

/**
 * Lets other processes go first after a run of local turns. Otherwise our next attempt would directly follow
 * our release, and no other process would ever be in time. We skip enough release messages to give each of
 * them a turn. If no message arrives for about three round trips we resume, since they may have left.
 * This keeps waits at milliseconds among processes near the server. Distant ones rely on their reservation.
 */
export class Yielding {
  /** Whether no other process was subscribed when the last run of local turns ended. */
  alone = false
  readonly #setting: YieldingSetting
  /** The shortest round trip seen. Longer ones only reflect a busy machine. */
  #roundTripMs = Infinity
  #timer: Timer | undefined
  /** Whether this process is currently yielding. */
  #begun = false
  /** The message of our own release is still to come. */
  #echo = false
  /** How many more releases to leave to other processes. */
  #theirs = 0
  #others = 1

  constructor(setting: YieldingSetting) {
    this.#setting = setting
  }

  /** Starts yielding, at the end of a run of local turns. */
  begin(roundTripMs: number): void {
    this.#roundTripMs = Math.min(this.#roundTripMs, roundTripMs)
    this.#echo = true
    this.#theirs = this.#others - 1
    this.end()
    this.#begun = true
    void this.#setting.others().then((count) => {
      this.alone = count === 0
      this.#others = Math.max(1, count ?? 1)
      // Start the pause only with this reply: if this process was stalled, its release was sent late.
      if (this.#begun && this.#timer === undefined) this.#arm()
    })
  }

  /** Handles a release message. Returns true if this process should leave the lock to others. */
  leaves(): boolean {
    if (this.#begun && this.#echo) {
      this.#echo = false
      return true
    }
    if (this.#theirs === 0) {
      this.end()
      return false
    }
    this.#theirs -= 1
    this.#arm()
    return true
  }

  /** Stops yielding. */
  end(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#begun = false
  }

  #arm(): void {
    this.#timer?.cancel()
    const resume = (): void => {
      if (this.#timer !== timer) return
      this.end()
      this.#setting.onOver()
    }
    // Timers count from the last whole millisecond.
    const timer = this.#setting.clock.setTimer(resume, Math.ceil(TRIPS * this.#roundTripMs) + 1, false)
    this.#timer = timer
    // A round trip takes no time only on a test's clock, which may never advance. Count turns instead.
    if (this.#roundTripMs === 0) void afterTurns(TRIPS).then(resume)
  }
}
