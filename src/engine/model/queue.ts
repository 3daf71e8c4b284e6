/**
 * The rule for which process gets a busy exclusive lock next. Each waiting instance has one entry in a queue, which is
 * ordered by how long its oldest caller has waited.
 *
 * - A free lock is refused to a request that names a waiter, unless that waiter is first or the queue is empty.
 * - Grants, renewals and releases never change the queue. A waiter leaves by itself, which wakes a new first waiter.
 * - The store does not know who is alive. If the first waiter does not move, another acquires without naming
 *   itself, and then skips the waiters ahead of it.
 * - A leave that skips others or finds no entry wakes all waiters. They join again, which restores their order.
 *
 * The queue is advisory: it can only turn a grant into a refusal, so mutual exclusion never depends on it.
 * [queue-place.ts](../../lease/waiting/queue-place.ts) follows this rule for the callers of one instance.
 */
import type { Queueable, QueueReplies, QueueUpdate } from '../operations.js'
import { withoutExpired, withoutWake, type KeyState, type Transition, type WakeMessage } from './state.js'

/** How long a queue lasts after its last change. */
export const QUEUE_TTL_MS = 60_000
const WAKE_ALL: WakeMessage = { hint: 'all', payload: '1' }

/** Whether another waiter goes before a request that could otherwise be granted. */
export function isBlockedByQueue({ queue }: KeyState, { waiter }: Queueable): boolean {
  const first = queue?.entries[0]?.waiter
  return waiter !== undefined && first !== undefined && first !== waiter
}

/**
 * Joins or leaves the queue. A waiter that joins again keeps its time. Otherwise two that began together could keep
 * passing each other, as the delays of their commands vary.
 */
export function updateQueue(
  storedState: KeyState,
  { waiter, action, waitedMs }: QueueUpdate,
  nowMs: number,
): Transition<QueueReplies['queue.update']> {
  const state = withoutExpired(storedState, nowMs)
  const entries = state.queue?.entries ?? []
  const index = entries.findIndex((entry) => entry.waiter === waiter)
  const endMs = nowMs + QUEUE_TTL_MS
  if (action === 'join') {
    const joined = index === -1 ? [...entries, { waiter, sinceMs: nowMs - waitedMs }] : [...entries]
    joined.sort((a, b) => a.sinceMs - b.sinceMs)
    const waiters = joined.map((entry) => entry.waiter)
    const place = { ahead: waiters.indexOf(waiter), first: waiters[0] ?? waiter }
    return withoutWake({ ...state, queue: { entries: joined, endMs } }, { outcome: 'joined', ...place })
  }
  if (index === -1) return { state, reply: { outcome: 'left' }, wake: WAKE_ALL }
  const remaining = action === 'skip' ? entries.slice(index + 1) : entries.filter((_, i) => i !== index)
  const [first] = remaining
  return {
    state: { ...state, queue: first && { entries: remaining, endMs } },
    reply: { outcome: 'left' },
    wake:
      index > 0 ? action === 'skip' && WAKE_ALL : first !== undefined && { hint: 'one', owner: first.waiter },
  }
}
