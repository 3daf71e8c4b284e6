import { HeldLease } from '../../lease/hold/lease.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import type { Target } from '../../lease/targets/target.js'
import { wallOffset, type Hold } from '../../lease/hold/hold.js'

/**
 * Keeps the leases of this `Holdfast` up to date when their permits are released or changed by id. A lease
 * must not appear held once one of its permits is gone.
 */
export class LocalPermitLeases {
  readonly #runtime: LockRuntime
  readonly #holds: readonly Hold[]
  readonly #sentAtMs: number
  readonly #wallOffsetMs: number

  constructor(runtime: LockRuntime, target: Target, ids: readonly string[]) {
    const affectedIds = new Set(ids)
    this.#runtime = runtime
    this.#sentAtMs = runtime.clock.now()
    this.#wallOffsetMs = wallOffset(runtime.clock)
    this.#holds = runtime.watchdog
      .holds()
      .filter(
        (hold) =>
          hold.target.type === 'permits' &&
          hold.target.name === target.name &&
          hold.owner.split(',').some((id) => affectedIds.has(id)),
      )
  }

  /**
   * Makes the leases report that they are not held until the store confirms them again. Call it before
   * sending the release.
   */
  markInDoubt(): void {
    for (const hold of this.#holds) hold.invalidateAcknowledgements()
  }

  /** Schedules a prompt renewal of each lease, to find out whether the store still holds its permits. */
  recheck(): void {
    for (const hold of this.#holds) this.#runtime.watchdog.renewSoon(hold)
  }

  /** Marks the leases as lost: the permits are gone. */
  markLost(): void {
    for (const hold of this.#holds) {
      // The caller released the permit itself, so skip the warning about an unnoticed loss.
      for (const lease of leasesOf(hold)) lease.muteLossWarning()
      hold.markOwnerMissing()
    }
  }

  /**
   * Makes the leases end at most `ms` milliseconds from now. Call it before sending the command that shortens
   * a permit's lease time.
   */
  shorten(ms: number): void {
    const { watchdog } = this.#runtime
    for (const hold of this.#holds) {
      hold.shorten(ms)
      if (hold.watched && ms >= watchdog.timeoutMs) continue
      letExpire(hold)
      watchdog.watch(hold)
    }
  }

  /**
   * Runs a command for one permit after the pending commands of the lease that owns the permit. This keeps
   * the replies in order.
   */
  serially<T>(command: () => Promise<T>): Promise<T> {
    const [hold] = this.#holds
    return hold === undefined ? command() : hold.enqueue(command)
  }

  /**
   * Updates the leases after the store has set a permit to expire `ttlMs` after the request was sent. A lease
   * with several permits can only be shortened; a lease with one permit can also be extended.
   */
  recordNewTtl(ttlMs: number): void {
    for (const hold of this.#holds) {
      hold.shorten(ttlMs, this.#sentAtMs)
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
