import type { Clock } from '../../util/clock.js'
import { Lookout } from '../commands/periodic-check.js'
import type { CallSite } from '../commands/call-sites.js'

const LOOK_MS = 60_000

/** A grant of ownerless permits that has not been released yet. */
export interface BarePermits {
  /** The name of the object, as the caller gave it. */
  readonly title: string
  /** The number of permits in the grant. */
  readonly permits: number
  /** Whether a callback is running under the grant. */
  readonly running: boolean
  /** The call site that acquired the permits. */
  readonly origin: CallSite | string
  readonly grantedMs: number
  /** Releases the permits. Never rejects. */
  release(): Promise<unknown>
}

/**
 * The bare permits that one `Holdfast` holds. It must release them itself, as the server never expires them.
 */
export class OpenPermits {
  readonly #open = new Set<BarePermits>()
  readonly #lookout: Lookout
  #onEmpty: (() => void) | undefined

  /** `look` is called periodically with the open grants. */
  constructor(clock: Clock, look: (open: Iterable<BarePermits>, nowMs: number) => void) {
    this.#lookout = new Lookout(clock, LOOK_MS, () => {
      look(this.#open, clock.now())
      return this.#open.size > 0
    })
  }

  /** The number of open grants. */
  get size(): number {
    return this.#open.size
  }

  /** The grants that have not been released. */
  open(): Iterable<BarePermits> {
    return this.#open
  }

  /** Registers a grant. */
  add(grant: BarePermits): void {
    this.#open.add(grant)
    this.#lookout.begin()
  }

  /** Unregisters a released grant. */
  remove(grant: BarePermits): void {
    this.#open.delete(grant)
    if (this.#open.size === 0) this.#onEmpty?.()
  }

  /** Resolves when no grant is open. */
  empty(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#open.size === 0) resolve()
      else this.#onEmpty = resolve
    })
  }

  /** Stops the periodic check. */
  close(): void {
    this.#lookout.close()
  }

  /** Releases every grant that has no running callback. */
  async evict(): Promise<void> {
    const idle = [...this.#open].filter(({ running }) => !running)
    await Promise.all(idle.map((grant) => grant.release()))
  }
}
