/**
 * The model of the spin lock. Its state and rules are those of the re-entrant lock, except that it never wakes a
 * waiter.
 */
import type { ForceReleaseRequest, ForceReleaseReply, ReleaseRequest, ReleaseReply } from '../operations.ts'
import * as lock from './lock.ts'
import type { KeyState, Transition } from './state.ts'

/** Releases the owner's hold, whatever its count, without a wake-up. */
export function release(
  storedState: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  return { ...lock.release(storedState, operation, nowMs), wake: false }
}

/** Force-releases the lock from the given owners, without a wake-up. */
export function force(
  storedState: KeyState,
  operation: ForceReleaseRequest<string>,
  nowMs: number,
): Transition<ForceReleaseReply> {
  return { ...lock.force(storedState, operation, nowMs), wake: false }
}
