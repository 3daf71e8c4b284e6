import type { Clock, Timer } from '../../util/clock.js'
import { afterTurns } from '../../util/defer.js'

/**
 * How long after a grant the lock may still be passed directly between callers in this process. After this
 * time it is released, even if local callers are still waiting.
 */
const MAX_HAND_OFF_RUN_MS = 10

/**
 * How many consecutive local hand-offs are allowed when no other process is waiting. The limit keeps
 * hand-offs from monopolizing the event loop.
 */
const MAX_UNCONTENDED_HAND_OFFS = 64

/** Limits a run of consecutive local hand-offs, during which no other process can get the lock. */
export class HandOffBudget {
  #remainingHandOffs: number
  readonly #deadlineMs: number

  /**
   * Creates a budget of one hand-off per waiting local caller. The budget is larger if no other process is
   * waiting.
   */
  constructor(waiterCount: number, grantedAtMs: number, uncontended: boolean) {
    this.#remainingHandOffs = uncontended ? Math.max(waiterCount, MAX_UNCONTENDED_HAND_OFFS) : waiterCount
    this.#deadlineMs = grantedAtMs + MAX_HAND_OFF_RUN_MS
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

const COOLDOWN_TIMEOUT_IN_ROUND_TRIPS = 3

/**
 * Lets other processes acquire the lock after this process has passed it between its own callers. Otherwise
 * this process would retry directly after its own release, and always win. During the cooldown, the local
 * queue ignores about one release notification per waiting process. The cooldown ends early if no
 * notification arrives for about three round trips, because the other processes may have left. Processes with
 * a higher latency miss this chance and rely on reservations instead.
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
  /** How many more release notifications to ignore, so that other processes can take the lock. */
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
      // Start the timeout only now that the server has replied. If the event loop was stalled, the release
      // was sent late, and an earlier timeout could end before other processes saw it.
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
      Math.ceil(COOLDOWN_TIMEOUT_IN_ROUND_TRIPS * this.#minRoundTripMs) + 1,
      false,
    )
    this.#timer = timer
    // A round trip of 0 ms implies a test clock, which may never advance, so count event-loop turns instead.
    if (this.#minRoundTripMs === 0) void afterTurns(COOLDOWN_TIMEOUT_IN_ROUND_TRIPS).then(resume)
  }
}
