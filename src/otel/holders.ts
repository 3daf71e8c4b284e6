import type { LockEvent, LostEvent, ReleaseEvent } from '../diagnostics.js'

interface Holder<T> {
  readonly state: T
  /** Nested uses included. */
  leases: number
}

/**
 * Tracks current holders, each with a note created at the grant. Ignores holders that predate the observer or
 * are members of a multi-lock or red lock.
 */
export class Holders<T> {
  readonly #holders = new Map<string, Holder<T>>()

  /** Records a grant. A holder's first lease creates the note. */
  enter(event: LockEvent, state: () => T): void {
    // Nobody holds a latch.
    if (event.owner === '') return
    const key = keyOf(event)
    const holder = this.#holders.get(key)
    if (holder === undefined) this.#holders.set(key, { state: state(), leases: 1 })
    else holder.leases += 1
  }

  /** Records a release. Returns the note if this was the holder's last lease. */
  leave(event: ReleaseEvent): T | undefined {
    const key = keyOf(event)
    const holder = this.#holders.get(key)
    if (holder === undefined) return undefined
    holder.leases -= 1
    // Count leases for a group lock: its last release reports on its members, which others may still hold.
    const grouped = event.type === 'multiLock' || event.type === 'redLock'
    if (grouped || event.outcome === 'unknown') return holder.leases > 0 ? undefined : this.#forget(key)
    if (event.outcome !== 'still-held') return this.#forget(key)
    // A member of a group lock publishes a release but no grant, so the count may be too low.
    holder.leases = Math.max(holder.leases, 1)
    return undefined
  }

  /** Records the loss of all of a holder's leases. Returns its note, if any. */
  lose(event: LockEvent): T | undefined {
    return this.#forget(keyOf(event))
  }

  /** Forgets all holders. */
  clear(): readonly T[] {
    const states = [...this.#holders.values()].map(({ state }) => state)
    this.#holders.clear()
    return states
  }

  #forget(key: string): T | undefined {
    const holder = this.#holders.get(key)
    this.#holders.delete(key)
    return holder?.state
  }
}

/** A writer may also read under the same owner; these are two holds. */
function keyOf({ type, owner, lock }: LockEvent): string {
  return `${type === 'readLock' ? 'read ' : ''}${owner} ${lock}`
}

/** How a hold ended; a loss has a reason. */
export interface HoldEnd {
  readonly outcome: 'released' | 'lost' | 'unknown'
  readonly reason?: string
}

const RELEASED: HoldEnd = { outcome: 'released' }

const END_BY_RELEASE_OUTCOME: Readonly<Record<ReleaseEvent['outcome'], HoldEnd>> = {
  released: RELEASED,
  'still-held': RELEASED,
  // Bare permits have no lease that could be lost.
  gone: RELEASED,
  expired: { outcome: 'lost', reason: 'expired' },
  stolen: { outcome: 'lost', reason: 'stolen' },
  unknown: { outcome: 'unknown' },
}

/** Classifies a hold's last event. Some losses are only discovered on release. */
export function endOfHold(event: LostEvent | ReleaseEvent): HoldEnd {
  return 'reason' in event ? { outcome: 'lost', reason: event.reason } : END_BY_RELEASE_OUTCOME[event.outcome]
}
