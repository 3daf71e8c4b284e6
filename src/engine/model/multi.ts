/**
 * The model of an atomic operation on several re-entrant locks. Each lock has the state and rules of
 * [lock.ts](./lock.ts). An acquire changes either all of the locks or none, and reports the first that refuses. A
 * release treats each lock separately.
 */
import type { MultiAcquire, MultiAcquireReply, MultiRelease, MultiReleaseReply } from '../operations.ts'
import * as lock from './lock.ts'
import type { KeyState, Transition } from './state.ts'

/** The result of an operation on several locks. `states` and `wakes` are in the order of the names. */
export interface MultiTransition<Reply> {
  readonly states: readonly KeyState[]
  readonly reply: Reply
  readonly wakes: readonly Transition<unknown>['wake'][]
}

/** Acquires all of the locks or none. A duplicate of a granted attempt is granted again. */
export function acquire(
  storedStates: readonly KeyState[],
  { owner, leaseMs, waitedMs }: MultiAcquire,
  nowMs: number,
): MultiTransition<MultiAcquireReply> {
  const transitions = storedStates.map((state) =>
    lock.acquire(state, { op: 'lock.acquire', name: '', owner, count: 1, leaseMs, waitedMs }, nowMs),
  )
  const wakes = transitions.map(() => false)
  for (const [index, { reply }] of transitions.entries()) {
    const refusalReply = toRefusalReply(reply, index)
    if (refusalReply !== undefined) return { states: storedStates, reply: refusalReply, wakes }
  }
  return { states: transitions.map(({ state }) => state), reply: { outcome: 'granted' }, wakes }
}

function toRefusalReply(
  reply: ReturnType<typeof lock.acquire>['reply'],
  index: number,
): MultiAcquireReply | undefined {
  switch (reply.outcome) {
    case 'granted':
      return undefined
    case 'busy':
      return { ...reply, index }
    case 'wrongType':
    case 'reserved':
      return { outcome: reply.outcome, index }
    default:
      // The outcome must be `dead`, which means that this owner has already released the lock. The reply type
      // also allows `lost` and `queued`, but they apply only to re-entries and to locks with a queue.
      return { outcome: 'dead', index }
  }
}

/** Releases the owner's hold on each of the locks. */
export function release(
  storedStates: readonly KeyState[],
  { owner, tombstoneMs }: MultiRelease,
  nowMs: number,
): MultiTransition<MultiReleaseReply> {
  const transitions = storedStates.map((state) =>
    lock.release(state, { op: 'lock.release', name: '', owner, keepMs: 0, tombstoneMs }, nowMs),
  )
  return {
    states: transitions.map(({ state }) => state),
    reply: { results: transitions.map(({ reply }) => reply.outcome) },
    wakes: transitions.map(({ wake }) => wake),
  }
}
