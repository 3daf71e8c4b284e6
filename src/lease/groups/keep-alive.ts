import type { Clock, Timer } from '../../clock.js'
import type { MemberLease } from './member.js'

const ignore = (): void => undefined

/** Keeps leases with a lease time alive while the rest of the members is being waited for. */
export class KeepAlive {
  readonly #clock: Clock
  readonly #leaseMs: number
  readonly #taken: ReadonlyMap<unknown, MemberLease>
  #timer: Timer | undefined

  /** `taken` may grow while this runs. */
  constructor(clock: Clock, leaseMs: number, taken: ReadonlyMap<unknown, MemberLease>) {
    this.#clock = clock
    this.#leaseMs = leaseMs
    this.#taken = taken
    this.#arm()
  }

  /** Stops extending the leases. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #arm(): void {
    this.#timer = this.#clock.setTimer(
      () => {
        // Failures can be ignored, because the round finally checks that every lease is still held.
        for (const lease of this.#taken.values()) lease.extend(this.#leaseMs).catch(ignore)
        this.#arm()
      },
      this.#leaseMs / 3,
      false,
    )
  }
}
