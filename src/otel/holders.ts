import type { LockEvent, LostEvent, ReleaseEvent } from '../diagnostics.ts'

interface Holder<T> {
  readonly state: T
  /** The number of unreleased leases, including re-entrant ones. */
  leases: number
}

/**
 * Tracks the current lock holders, and stores a value of type `T` for each until it has fully released the
 * lock. Locks that were acquired before `observeLocks` was called are ignored, as are the individual members
 * of a multi-lock or red lock.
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
    // A multi-lock or red lock is fully released when its lease count reaches 0. `event.outcome` does not
    // show that: it may be `still-held` merely because the same owner also holds one of the member locks
    // directly.
    const isGroupLock = event.type === 'multiLock' || event.type === 'redLock'
    if (isGroupLock || event.outcome === 'unknown')
      return holder.leases > 0 ? undefined : this.#removeHolder(key)
    if (event.outcome !== 'still-held') return this.#removeHolder(key)
    // The store reports that the lock is still held, so keep the lease count at 1 or more. The count can be
    // too low if the lock was also acquired through a multi-lock or red lock. Such an acquisition publishes
    // no grant event for this lock, but does publish a release event.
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
  readonly outcome: 'released' | 'detached' | 'lost' | 'unknown'
  readonly reason?: string
}

const NORMAL_RELEASE: HoldEnd = { outcome: 'released' }

const HOLD_END_BY_RELEASE_OUTCOME: Readonly<Record<ReleaseEvent['outcome'], HoldEnd>> = {
  released: NORMAL_RELEASE,
  'still-held': NORMAL_RELEASE,
  detached: { outcome: 'detached' },
  // `gone` means that a plain semaphore no longer exists. Its permits have no lease, so this does not count
  // as a lost lease.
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
