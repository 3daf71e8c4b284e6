/**
 * The model of moving a held lock to an owner of another process, on the state of the re-entrant or fenced lock.
 *
 *     held(holder) ──detach──▶ held(ticket) ──adopt──▶ held(adopter)
 *                                   ▲                       │
 *                                   └────undo the adopt─────┘
 *
 * - Each arrow is one `transfer`. The lock is never free in between, so reservations do not apply.
 * - The next owner gets exactly the requested TTL. A duplicate is granted again, and never shortens the TTL.
 * - A transfer wakes one waiter, because waiters sleep for the TTL that they last saw, which may now be too long.
 */
import type { LockTransfer, TransferReply } from '../operations.js'
import { withToken, type WithoutTokenKeyName } from './fenced.js'
import * as lock from './lock.js'
import { withoutExpired, withTombstone, type KeyState, type Transition } from './state.js'

/** Replaces the owner. A requested tombstone is written even if the owner does not hold the lock. */
export function transfer(
  storedState: KeyState,
  operation: LockTransfer,
  nowMs: number,
): Transition<WithoutTokenKeyName<TransferReply>> {
  const { op, name, owner, nextOwner, leaseMs, issuesToken } = operation
  const isDuplicate = lock.countsOf(withoutExpired(storedState, nowMs)).has(nextOwner)
  const { state, reply } = lock.pass(storedState, { op, name, owner, nextOwner, leaseMs }, nowMs)
  if (reply.outcome === 'foreign' || reply.outcome === 'dead') return { state, reply, wake: false }
  const nextState = withTombstone(state, operation, nowMs)
  if (reply.outcome !== 'granted')
    return { state: nextState, reply: { outcome: reply.outcome === 'gone' ? 'gone' : 'taken' }, wake: false }
  const granted = { state: nextState, reply: { outcome: 'granted', token: 0 }, wake: !isDuplicate } as const
  return issuesToken ? withToken<never>(storedState, granted, nowMs) : granted
}
