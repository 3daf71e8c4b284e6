import type { Clock } from '../../util/clock.ts'

/** How long the process yields to reservations once it is refused. */
const YIELD_MS = 250
/** How often it counts its rivals, and leaves them a turn. */
const COUNT_INTERVAL_MS = 150
/** An open turn lasts for this many attempts, but at least for the time that follows. */
const OPEN_TURN_ATTEMPTS = 3
const MIN_OPEN_TURN_MS = 50

export interface YieldingConfig {
  readonly clock: Clock
  readonly overload: { readonly isActive: boolean }
  /** Counts the others that wait for a release. Resolves to undefined if the store cannot. */
  readonly countRivals: () => Promise<number | undefined>
}

/**
 * Keeps a process with [an overloaded queue](overload.ts) from shutting out the others. It always has a caller that
 * is ready, and that has waited so long that it would reserve at once and pass every other reservation.
 */
export class Yielding {
  readonly #config: YieldingConfig
  #refusedSinceMs: number | undefined
  #countedAtMs = -Infinity
  #openTurnMs = 0
  #tookLastRelease = false

  constructor(config: YieldingConfig) {
    this.#config = config
  }

  /** Whether the process makes no reservation, and lets every other one go first. */
  get claimsNoWait(): boolean {
    const { clock, overload } = this.#config
    return overload.isActive && clock.now() - (this.#refusedSinceMs ?? Infinity) < YIELD_MS
  }

  /** Readers keep a writer out until it reserves, and they are having their turn. */
  recordRefusal(isBehindReaders = false): void {
    this.#refusedSinceMs = isBehindReaders ? -Infinity : (this.#refusedSinceMs ?? this.#config.clock.now())
  }

  /** Records a grant to the first caller, whose attempt began at `startedAtMs`. */
  recordGrant(startedAtMs: number): void {
    const { clock, overload, countRivals } = this.#config
    this.#refusedSinceMs = undefined
    if (!overload.isActive || clock.now() - this.#countedAtMs < COUNT_INTERVAL_MS) return
    this.#countedAtMs = clock.now()
    const turnMs = Math.max(OPEN_TURN_ATTEMPTS * (clock.now() - startedAtMs), MIN_OPEN_TURN_MS)
    void countRivals().then((rivals = 0) => (this.#openTurnMs = rivals > 0 ? turnMs : 0))
  }

  /** Returns true if an attempt may follow the process's own release at once. Every second release is left to the race. */
  takesReleaseBack(isCrowded = false): boolean {
    const isWorthIt = isCrowded || this.#config.overload.isActive
    this.#tookLastRelease = !this.#tookLastRelease && isWorthIt && this.#openTurnMs === 0
    return this.#tookLastRelease
  }

  /**
   * Returns true if the queue must leave a release to the others, and then calls `retry` later. A slower process would
   * lose every race, and a short wait ends before it may reserve.
   */
  leavesTurnOpen(retry: () => void): boolean {
    if (this.#openTurnMs === 0) return false
    this.#config.clock.setTimer(retry, this.#openTurnMs, false)
    this.#openTurnMs = 0
    return true
  }
}
