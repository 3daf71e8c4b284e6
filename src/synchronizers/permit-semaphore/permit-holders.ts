import { HeldLease } from '../../lease/hold/lease.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import type { Target } from '../../lease/targets/target.js'
import { wallOffset, type Hold } from '../../lease/hold/hold.js'

/**
 * The leases of this process that some permits belong to, while these are given back or changed by their ids: a lease
 * must not be believed in when one of its permits is not out any more.
 */
export class PermitHolders {
  readonly #runtime: LockRuntime
  readonly #holds: readonly Hold[]
  readonly #sentAtMs: number
  readonly #wallOffsetMs: number

  constructor(runtime: LockRuntime, target: Target, ids: readonly string[]) {
    const wanted = new Set(ids)
    this.#runtime = runtime
    this.#sentAtMs = runtime.clock.now()
    this.#wallOffsetMs = wallOffset(runtime.clock)
    this.#holds = runtime.watchdog
      .holds()
      .filter(
        (hold) =>
          hold.target.type === 'permits' &&
          hold.target.name === target.name &&
          hold.owner.split(',').some((id) => wanted.has(id)),
      )
  }

  /** The engine is about to be asked to give the permits back: whether they are held can't be told until it has answered. */
  doubt(): void {
    for (const hold of this.#holds) hold.suspect()
  }

  /** It may have left them alone: it is asked for each lease. */
  askAgain(): void {
    for (const hold of this.#holds) this.#runtime.watchdog.renewSoon(hold)
  }

  /** None of the permits is out any more. */
  lose(): void {
    for (const hold of this.#holds) {
      // Whoever gave them back knows of it: no warning that nobody looked.
      for (const lease of leasesOf(hold)) lease.muteLossWarning()
      hold.vanished()
    }
  }

  /** The engine is about to be asked to let a permit expire in `ms`: a lease that would last longer gives up by then. */
  shorten(ms: number): void {
    const { watchdog } = this.#runtime
    for (const hold of this.#holds) {
      hold.cut(ms)
      if (hold.watched && ms >= watchdog.timeoutMs) continue
      letExpire(hold)
      watchdog.watch(hold)
    }
  }

  /** Runs a command about one permit when its lease has no other under way, which would be answered in another order. */
  inTurn<T>(command: () => Promise<T>): Promise<T> {
    const [hold] = this.#holds
    return hold === undefined ? command() : hold.serially(command)
  }

  /** The permit expires in `ms`, counted from the asking; that is all that is to know of a lease of this permit alone. */
  updated(ttlMs: number): void {
    for (const hold of this.#holds) {
      hold.cut(ttlMs, this.#sentAtMs)
      if (hold.owner.includes(',')) continue
      hold.resetEnd({ sentAtMs: this.#sentAtMs, wallOffsetMs: this.#wallOffsetMs, ttlMs })
      letExpire(hold)
      this.#runtime.watchdog.watch(hold)
    }
  }
}

function letExpire(hold: Hold): void {
  for (const lease of leasesOf(hold)) lease.letExpire()
}

function leasesOf({ leases }: Hold): readonly HeldLease[] {
  return leases.filter((member) => member instanceof HeldLease)
}
