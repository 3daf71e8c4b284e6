/**
 * Accesses the protected resource during one critical section. On entry, the holder sets a marker (the
 * canary) and reads a value. On exit, the holder overwrites the value and removes the marker.
 */
import type { GuardedValue, Lease } from '../../src/index.ts'
import type { CallEvent } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { ResourceStore } from './resource-store.ts'

/** The dependencies of a `ResourceAccess`. */
export interface ResourceAccessDependencies {
  readonly call: string
  readonly name: string
  /** The holder's lease. A holder without a fencing token checks this lease before it writes. */
  readonly lease: Lease
  readonly store: ResourceStore
  /**
   * For a fenced lock, the value that is guarded by fencing tokens. The holder writes it even after losing
   * the lease, so that the token check is tested.
   */
  readonly guarded: GuardedValue | undefined
  readonly record: (event: CallEvent) => void
}

/** Accesses the protected resource. If the resource is unreachable, the critical section continues without it. */
export class ResourceAccess {
  readonly #dependencies: ResourceAccessDependencies
  #entered = false

  constructor(dependencies: ResourceAccessDependencies) {
    this.#dependencies = dependencies
  }

  async enter(): Promise<void> {
    const { call, name, store, record } = this.#dependencies
    try {
      const sentAt = now()
      const replacedCanary = await store.enter(name, call)
      record({ is: 'entered', from: sentAt, found: replacedCanary })
      record({ is: 'read', saw: await this.#read() })
      this.#entered = true
    } catch (error) {
      this.#recordIfStale(error)
    }
  }

  async leave(): Promise<void> {
    if (!this.#entered) return
    const { call, name, store, record } = this.#dependencies
    try {
      await this.#write()
      const sentAt = now()
      const intact = await store.leave(name, call)
      record({ is: 'left', from: sentAt, intact })
    } catch (error) {
      // A failed write has no `wrote` event, so the checker treats it as unacknowledged.
      this.#recordIfStale(error)
    }
  }

  async #read(): Promise<string> {
    const { name, lease, store, guarded } = this.#dependencies
    return guarded === undefined ? store.read(name) : ((await guarded.read(tokenOf(lease) ?? 0)) ?? '')
  }

  async #write(): Promise<void> {
    const { call, name, lease, store, guarded, record } = this.#dependencies
    if (guarded !== undefined) {
      const token = tokenOf(lease) ?? 0
      record({ is: 'write', fenced: true })
      await guarded.write(token, call)
    } else if (isHeld(lease)) {
      record({ is: 'write' })
      await store.write(name, call)
    } else return
    record({ is: 'wrote' })
  }

  #recordIfStale(error: unknown): void {
    if (errorCodeOf(error) === 'HOLDFAST_STALE_TOKEN') this.#dependencies.record({ is: 'stale' })
  }
}

/** Returns the fencing token, or undefined if the lease has none. */
export function tokenOf(lease: Lease): number | undefined {
  return 'token' in lease && typeof lease.token === 'number' ? lease.token : undefined
}

function isHeld(lease: Lease): boolean {
  try {
    lease.assertHeld()
    return true
  } catch {
    return false
  }
}

/** Returns an error's code. `instanceof` would not work, because a mutant is a separate copy of the library. */
export function errorCodeOf(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null || !('code' in error)) return undefined
  return typeof error.code === 'string' ? error.code : undefined
}
