import type { Clock } from '../../util/clock.ts'
import { wallOffset } from '../hold/deadline.ts'
import type { HeldLease } from '../hold/lease.ts'

/**
 * Tells in constant time that none of many leases has been released, has expired or has become doubtful. It reads the
 * clocks at each check, as the leases themselves do, so it needs no timer. Its limits only ever fall: a renewal does
 * not raise them, and the owner makes a new one when they are reached.
 */
export class EarliestDeadline {
  readonly #clock: Clock
  #atMs = Infinity
  #maxWallOffsetMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isReached(): boolean {
    return this.#clock.now() >= this.#atMs || wallOffset(this.#clock) > this.#maxWallOffsetMs
  }

  /** Lowers the limits to those of a lease. A lost lease has none, because it has reported its loss. */
  includeLease({ hold, released, location }: HeldLease): void {
    if (hold.state === 'lost') return
    this.includeTime(released ? -Infinity : hold.deadline.atMs, location.runtime.clock)
    this.#maxWallOffsetMs = Math.min(this.#maxWallOffsetMs, hold.deadline.maxWallOffsetMs)
  }

  /** Lowers the time limit. A time of another clock cannot be compared, so it counts as reached. */
  includeTime(atMs: number, clock: Clock): void {
    this.#atMs = Math.min(this.#atMs, clock === this.#clock ? atMs : -Infinity)
  }
}
