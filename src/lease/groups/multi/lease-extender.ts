import type { Clock, Timer } from '../../../util/clock.ts'
import type { MemberLease } from '../member.ts'
import { mapLimited } from '../concurrency-limiter.ts'

/**
 * Keeps the acquired members of a multi-lock from expiring while the call waits for the remaining members.
 * Only needed with a fixed `leaseTime`, because the watchdog does not renew such leases.
 */
export class LeaseExtender {
  readonly #clock: Clock
  readonly #leaseMs: number
  readonly #leases: ReadonlyMap<unknown, MemberLease>
  #timer: Timer | undefined

  /** Starts the timer. The caller may add to `leases` until it calls `stop`. */
  constructor(clock: Clock, leaseMs: number, leases: ReadonlyMap<unknown, MemberLease>) {
    this.#clock = clock
    this.#leaseMs = leaseMs
    this.#leases = leases
    this.#scheduleExtension()
  }

  /** Stops extending the leases. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  async #extend(lease: MemberLease): Promise<void> {
    if (this.#timer !== undefined) await lease.extend(this.#leaseMs)
  }

  #scheduleExtension(): void {
    this.#timer = this.#clock.setTimer(
      () => {
        // Ignore failures. Once all members are acquired, the multi-lock checks that every lease is still
        // held.
        void Promise.allSettled(mapLimited([...this.#leases.values()], (lease) => this.#extend(lease)))
        this.#scheduleExtension()
      },
      this.#leaseMs / 3,
      false,
    )
  }
}
