import type { Clock } from '../../clock.js'
import { Lookout } from '../commands/lookout.js'
import type { CallSite } from '../commands/call-sites.js'

const LOOK_MS = 60_000

/** Something taken without an owner, until it is given back. */
export interface BarePermits {
  /** The name of the object, as the caller gave it. */
  readonly title: string
  /** How many permits it has. */
  readonly permits: number
  /** Whether a callback works under it. */
  readonly running: boolean
  /** Where it was asked for. */
  readonly origin: CallSite | string
  readonly grantedMs: number
  /** Gives it back. Never rejects. */
  release(): Promise<unknown>
}

/** What one `Holdfast` has taken and has to give back by itself: nothing in the server does that for it. */
export class OpenPermits {
  readonly #open = new Set<BarePermits>()
  readonly #lookout: Lookout
  #onEmpty: (() => void) | undefined

  /** `look` is shown them from time to time. */
  constructor(clock: Clock, look: (open: Iterable<BarePermits>, nowMs: number) => void) {
    this.#lookout = new Lookout(clock, LOOK_MS, () => {
      look(this.#open, clock.now())
      return this.#open.size > 0
    })
  }

  /** How many there are. */
  get size(): number {
    return this.#open.size
  }

  /** Those that were not given back. */
  open(): Iterable<BarePermits> {
    return this.#open
  }

  /** Registers one. */
  add(grant: BarePermits): void {
    this.#open.add(grant)
    this.#lookout.begin()
  }

  /** It was given back. */
  remove(grant: BarePermits): void {
    this.#open.delete(grant)
    if (this.#open.size === 0) this.#onEmpty?.()
  }

  /** Resolves when there are none. */
  empty(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#open.size === 0) resolve()
      else this.#onEmpty = resolve
    })
  }

  /** Looks after them no more. */
  close(): void {
    this.#lookout.close()
  }

  /** Gives back all that no callback works under. */
  async evict(): Promise<void> {
    const idle = [...this.#open].filter(({ running }) => !running)
    await Promise.all(idle.map((grant) => grant.release()))
  }
}
