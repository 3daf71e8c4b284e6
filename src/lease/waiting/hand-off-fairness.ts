import type { Clock, Timer } from '../../util/clock.js'
import { afterTurns } from '../../util/defer.js'

/** A run of hand-offs ends this long after the grant, even if local callers are still waiting. */
const MAX_RUN_MS = 10

/** The hand-offs allowed in a row when no other process waits. The limit lets this process do other work. */
const UNCONTENDED_HAND_OFFS = 64

/** Limits a run of consecutive local hand-offs, during which no other process can get the lock. */
export class HandOffBudget {
  #remainingHandOffs: number
  readonly #deadlineMs: number

  /** Allows one hand-off per waiting caller, or more if no other process waits. */
  constructor(waiterCount: number, grantedAtMs: number, uncontended: boolean) {
    this.#remainingHandOffs = uncontended ? Math.max(waiterCount, UNCONTENDED_HAND_OFFS) : waiterCount
    this.#deadlineMs = grantedAtMs + MAX_RUN_MS
  }

  /** Uses up one hand-off. Returns false if the count or the time limit is exhausted. */
  tryConsume(nowMs: number): boolean {
    if (this.#remainingHandOffs === 0 || nowMs >= this.#deadlineMs) return false
    this.#remainingHandOffs -= 1
    return true
  }
}

/** The clock and callbacks that a {@link HandOffCooldown} needs. */
export interface HandOffCooldownDependencies {
  readonly clock: Clock
  /** Counts the other subscribers to the lock's releases. Resolves to undefined if that is unknown. */
  readonly countOtherSubscribers: () => Promise<number | undefined>
  /** Called when the cooldown times out, so that the queue tries again. */
  readonly onEnd: () => void
}

const TIMEOUT_ROUND_TRIPS = 3

/**
 * Lets other processes go first after a run of local hand-offs. Otherwise this process's next attempt would
 * directly follow its own release and always win. The cooldown skips enough release messages to give each
 * other process a turn. It ends early if no message arrives for about three round trips, because those
 * processes may have left. This keeps waits short for processes near the server; processes with a higher
 * latency rely on reservations instead.
 */
export class HandOffCooldown {
  /** Whether no other process was subscribed when the last run of hand-offs ended. */
  uncontended = false
  readonly #dependencies: HandOffCooldownDependencies
  /** The shortest round trip seen. Longer round trips only indicate that the machine was busy. */
  #minRoundTripMs = Infinity
  #timer: Timer | undefined
  #active = false
  /** Whether the message for this process's own release is still to come. */
  #expectsOwnRelease = false
  /** How many more releases to leave to other processes. */
  #releasesToSkip = 0
  #otherSubscriberCount = 1

  constructor(dependencies: HandOffCooldownDependencies) {
    this.#dependencies = dependencies
  }

  /** Starts the cooldown at the end of a run of hand-offs. */
  begin(roundTripMs: number): void {
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, roundTripMs)
    this.#expectsOwnRelease = true
    this.#releasesToSkip = this.#otherSubscriberCount - 1
    this.end()
    this.#active = true
    void this.#dependencies.countOtherSubscribers().then((count) => {
      this.uncontended = count === 0
      this.#otherSubscriberCount = Math.max(1, count ?? 1)
      // Start the timer only after this reply: if this process was stalled, its release was sent late.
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

  /** Ends the cooldown without calling `onEnd`. */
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
    // Add 1 ms, because timers count from the last whole millisecond.
    const timer = this.#dependencies.clock.setTimer(
      resume,
      Math.ceil(TIMEOUT_ROUND_TRIPS * this.#minRoundTripMs) + 1,
      false,
    )
    this.#timer = timer
    // A round trip of 0 ms implies a test clock, which may never advance, so count event-loop turns instead.
    if (this.#minRoundTripMs === 0) void afterTurns(TIMEOUT_ROUND_TRIPS).then(resume)
  }
}
