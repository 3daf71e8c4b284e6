import { HeldLease } from '../../lease/hold/lease.js'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.js'
import type { Target } from '../../lease/targets/target.js'
import { wallOffset, type Hold } from '../../lease/hold/hold.js'

/**
 * The leases of this `Holdfast` that hold any of the given permits. Updates them while those permits are
 * released or changed by id, because a lease must not appear held once one of its permits is gone.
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

  /** Marks the leases as in doubt until the engine replies. Call it before sending the release. */
  markInDoubt(): void {
    for (const hold of this.#holds) hold.invalidateAcknowledgements()
  }

  /** Rechecks each lease with the engine, which may not have released the permits. */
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

  /** Caps the leases at `ms` from now. Call it before setting a permit to expire at that time. */
  shorten(ms: number): void {
    const { watchdog } = this.#runtime
    for (const hold of this.#holds) {
      hold.shorten(ms)
      if (hold.watched && ms >= watchdog.timeoutMs) continue
      letExpire(hold)
      watchdog.watch(hold)
    }
  }

  /** Runs a command on one permit after its lease's pending commands, so that replies stay in order. */
  serially<T>(command: () => Promise<T>): Promise<T> {
    const [hold] = this.#holds
    return hold === undefined ? command() : hold.enqueue(command)
  }

  /**
   * Records that the permit expires `ttlMs` after the request. This can extend a lease only if the lease has
   * a single permit.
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
