import type { Clock, Timer } from '../../util/clock.js'
import { afterTurns } from '../../util/defer.js'

/** After this time other processes get their turn, however short the queue is. */
const MAX_RUN_MS = 10

/** The turns allowed in a row when no other process waits. The limit lets this process do other work. */
const UNCONTENDED_HAND_OFFS = 64

/** A run of hand-offs among callers of one process, during which no other process can get the lock. */
export class HandOffBudget {
  #remaining: number
  readonly #deadlineMs: number

  /**
   * Allows one turn per waiting caller, or more if no other process waits. The time limit runs from the
   * grant.
   */
  constructor(waiterCount: number, grantedAtMs: number, uncontended: boolean) {
    this.#remaining = uncontended ? Math.max(waiterCount, UNCONTENDED_HAND_OFFS) : waiterCount
    this.#deadlineMs = grantedAtMs + MAX_RUN_MS
  }

  /** Takes the next turn. Returns false if the run is over. */
  tryConsume(nowMs: number): boolean {
    if (this.#remaining === 0 || nowMs >= this.#deadlineMs) return false
    this.#remaining -= 1
    return true
  }
}

/** What a {@link HandOffCooldown} works with. */
export interface HandOffCooldownDependencies {
  readonly clock: Clock
  /** The number of other subscribers to releases; undefined if unknown. */
  readonly countOtherSubscribers: () => Promise<number | undefined>
  /** Called when it is this process's turn again. */
  readonly onEnd: () => void
}

const TIMEOUT_ROUND_TRIPS = 3

/**
 * Lets other processes go first after a run of local turns. Otherwise our next attempt would directly follow
 * our release, and no other process would ever be in time. We skip enough release messages to give each of
 * them a turn. If no message arrives for about three round trips we resume, since they may have left.
 * This keeps waits at milliseconds among processes near the server. Distant ones rely on their reservation.
 */
export class HandOffCooldown {
  /** Whether no other process was subscribed when the last run of local turns ended. */
  uncontended = false
  readonly #dependencies: HandOffCooldownDependencies
  /** The shortest round trip seen. Longer ones only reflect a busy machine. */
  #minRoundTripMs = Infinity
  #timer: Timer | undefined
  /** Whether this process is currently yielding. */
  #active = false
  /** The message of our own release is still to come. */
  #expectsOwnRelease = false
  /** How many more releases to leave to other processes. */
  #releasesToSkip = 0
  #otherSubscribers = 1

  constructor(dependencies: HandOffCooldownDependencies) {
    this.#dependencies = dependencies
  }

  /** Starts yielding, at the end of a run of local turns. */
  begin(roundTripMs: number): void {
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, roundTripMs)
    this.#expectsOwnRelease = true
    this.#releasesToSkip = this.#otherSubscribers - 1
    this.end()
    this.#active = true
    void this.#dependencies.countOtherSubscribers().then((count) => {
      this.uncontended = count === 0
      this.#otherSubscribers = Math.max(1, count ?? 1)
      // Start the pause only with this reply: if this process was stalled, its release was sent late.
      if (this.#active && this.#timer === undefined) this.#restartTimer()
    })
  }

  /** Handles a release message. Returns true if this process should leave the lock to others. */
  skipsRelease(): boolean {
    if (this.#active && this.#expectsOwnRelease) {
      this.#expectsOwnRelease = false
      return true
    }
    if (this.#releasesToSkip === 0) {
      this.end()
      return false
    }
    this.#releasesToSkip -= 1
    this.#restartTimer()
    return true
  }

  /** Stops yielding. */
  end(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#active = false
  }

  #restartTimer(): void {
    this.#timer?.cancel()
    const resume = (): void => {
      if (this.#timer !== timer) return
      this.end()
      this.#dependencies.onEnd()
    }
    // Timers count from the last whole millisecond.
    const timer = this.#dependencies.clock.setTimer(
      resume,
      Math.ceil(TIMEOUT_ROUND_TRIPS * this.#minRoundTripMs) + 1,
      false,
    )
    this.#timer = timer
    // A round trip takes no time only on a test's clock, which may never advance. Count turns instead.
    if (this.#minRoundTripMs === 0) void afterTurns(TIMEOUT_ROUND_TRIPS).then(resume)
  }
}
