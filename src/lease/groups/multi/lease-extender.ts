import type { Clock, Timer } from '../../../util/clock.js'
import type { MemberLease } from '../member.js'
import { paced } from '../concurrency-limiter.js'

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

  async #extend(lease: MemberLease): Promise<void> {
    if (this.#timer !== undefined) await lease.extend(this.#leaseMs)
  }

  #arm(): void {
    this.#timer = this.#clock.setTimer(
      () => {
        // Failures can be ignored, because the round finally checks that every lease is still held.
        void Promise.allSettled(paced([...this.#taken.values()], (lease) => this.#extend(lease)))
        this.#arm()
      },
      this.#leaseMs / 3,
      false,
    )
  }
}
