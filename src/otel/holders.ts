import type { LockEvent, LostEvent, ReleaseEvent } from '../diagnostics.js'

interface Holder<T> {
  readonly state: T
  /** The number of unreleased leases, including re-entrant ones. */
  leases: number
}

/**
 * Tracks the current lock holders, and stores a value for each from its first grant until its last release.
 * It ignores locks that were acquired before observing began, and the members of a multi-lock or red lock.
 */
export class Holders<T> {
  readonly #holders = new Map<string, Holder<T>>()

  /** Records a grant. Calls `createState` if this is the holder's first lease. */
  enter(event: LockEvent, createState: () => T): void {
    // Latch events have no owner, because a latch is never held.
    if (event.owner === '') return
    const key = keyOf(event)
    const holder = this.#holders.get(key)
    if (holder === undefined) this.#holders.set(key, { state: createState(), leases: 1 })
    else holder.leases += 1
  }

  /** Records a release. Returns the holder's state if this was its last lease. */
  leave(event: ReleaseEvent): T | undefined {
    const key = keyOf(event)
    const holder = this.#holders.get(key)
    if (holder === undefined) return undefined
    holder.leases -= 1
    // For a multi-lock or red lock, count the leases to decide whether the lock is still held. The release
    // outcome cannot be used, because it describes the member locks, and the same owner may still hold those
    // through other leases.
    const isGroupLock = event.type === 'multiLock' || event.type === 'redLock'
    if (isGroupLock || event.outcome === 'unknown')
      return holder.leases > 0 ? undefined : this.#removeHolder(key)
    if (event.outcome !== 'still-held') return this.#removeHolder(key)
    // The lock is still held, so keep the count at 1 or more. The count can be too low, because a member of a
    // multi-lock or red lock publishes a release event but no grant event.
    holder.leases = Math.max(holder.leases, 1)
    return undefined
  }

  /** Records the loss of all of a holder's leases. Returns its state, if it was tracked. */
  lose(event: LockEvent): T | undefined {
    return this.#removeHolder(keyOf(event))
  }

  /** Removes all holders and returns their states. */
  clear(): readonly T[] {
    const states = [...this.#holders.values()].map(({ state }) => state)
    this.#holders.clear()
    return states
  }

  #removeHolder(key: string): T | undefined {
    const holder = this.#holders.get(key)
    this.#holders.delete(key)
    return holder?.state
  }
}

/**
 * Returns the map key of an event's hold. Read holds get a prefix, because one owner can hold both sides of a
 * read/write lock.
 */
function keyOf({ type, owner, lock }: LockEvent): string {
  return `${type === 'readLock' ? 'read ' : ''}${owner} ${lock}`
}

/** How a hold ended. `reason` is set if it was lost. */
export interface HoldEnd {
  readonly outcome: 'released' | 'lost' | 'unknown'
  readonly reason?: string
}

const NORMAL_RELEASE: HoldEnd = { outcome: 'released' }

const HOLD_END_BY_RELEASE_OUTCOME: Readonly<Record<ReleaseEvent['outcome'], HoldEnd>> = {
  released: NORMAL_RELEASE,
  'still-held': NORMAL_RELEASE,
  // Permits of a plain semaphore have no lease, so they cannot be lost.
  gone: NORMAL_RELEASE,
  expired: { outcome: 'lost', reason: 'expired' },
  stolen: { outcome: 'lost', reason: 'stolen' },
  unknown: { outcome: 'unknown' },
}

/**
 * Returns whether a hold ended by release or by loss, given its last event. A release event can also mean a
 * loss, because some losses are discovered only when the lock is released.
 */
export function endOfHold(event: LostEvent | ReleaseEvent): HoldEnd {
  return 'reason' in event
    ? { outcome: 'lost', reason: event.reason }
    : HOLD_END_BY_RELEASE_OUTCOME[event.outcome]
}
