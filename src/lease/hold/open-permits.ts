import type { Clock } from '../../util/clock.ts'
import { PeriodicCheck } from '../../util/periodic-check.ts'
import type { CallSite } from '../commands/call-sites.ts'

const CHECK_INTERVAL_MS = 60_000

/** A grant of permits that have no owner and no expiry, and have not been released yet. */
export interface UnleasedPermits {
  /** The name of the semaphore, as the caller gave it. */
  readonly displayName: string
  /** The number of permits in the grant. */
  readonly permits: number
  /** Whether a callback is running with these permits. */
  readonly running: boolean
  /** The call site that acquired the permits. */
  readonly origin: CallSite | string
  readonly grantedAtMs: number
  /** Releases the permits. Never rejects. */
  release(): Promise<unknown>
}

/**
 * Tracks the semaphore permits without an expiry that one `Holdfast` holds. `close` must release them,
 * because the server never frees them by itself.
 */
export class OpenPermits {
  readonly #openGrants = new Set<UnleasedPermits>()
  readonly #periodicCheck: PeriodicCheck
  #onEmpty: (() => void) | undefined

  /**
   * Creates an empty registry. The `check` callback is called once a minute while any permits are unreleased.
   */
  constructor(clock: Clock, check: (open: Iterable<UnleasedPermits>, nowMs: number) => void) {
    this.#periodicCheck = new PeriodicCheck(clock, CHECK_INTERVAL_MS, () => {
      check(this.#openGrants, clock.now())
      return this.#openGrants.size > 0
    })
  }

  /** The number of permit grants that have not been released. */
  get size(): number {
    return this.#openGrants.size
  }

  /** The grants that have not been released. */
  open(): Iterable<UnleasedPermits> {
    return this.#openGrants
  }

  /** Registers a grant. */
  add(grant: UnleasedPermits): void {
    this.#openGrants.add(grant)
    this.#periodicCheck.start()
  }

  /** Unregisters a released grant. */
  remove(grant: UnleasedPermits): void {
    this.#openGrants.delete(grant)
    if (this.#openGrants.size === 0) this.#onEmpty?.()
  }

  /** Resolves when all permit grants have been released. */
  whenEmpty(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#openGrants.size === 0) resolve()
      else this.#onEmpty = resolve
    })
  }

  /** Stops the periodic check. */
  close(): void {
    this.#periodicCheck.close()
  }

  /** Releases all permits, except those that a running callback is still using. */
  async evict(): Promise<void> {
    const idleGrants = [...this.#openGrants].filter(({ running }) => !running)
    await Promise.all(idleGrants.map((grant) => grant.release()))
  }
}
