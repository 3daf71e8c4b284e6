/** What a spin lock does differently from a re-entrant lock: its end wakes nobody. */
import type { ForceRequest, ForceReply, ReleaseRequest, ReleaseReply } from '../operations.js'
import * as lock from './lock.js'
import type { KeyState, Transition } from './state.js'

/** Ends an owner, whatever its count. */
export function release(
  before: KeyState,
  operation: ReleaseRequest<string>,
  nowMs: number,
): Transition<ReleaseReply> {
  return { ...lock.release(before, operation, nowMs), wake: false }
}

/** Takes the lock from the owners that were seen. */
export function force(
  before: KeyState,
  operation: ForceRequest<string>,
  nowMs: number,
): Transition<ForceReply> {
  return { ...lock.force(before, operation, nowMs), wake: false }
}
