/**
 * Finds fair-lock queue entries that reappeared because the server lost the writes that removed them (a
 * rollback). Their waiters are gone, but each entry stays until it times out, and delays the waiters behind
 * it.
 */
import type { Span } from '../history/intervals.ts'
import { REPLICATION_LAG_MS } from './causes.ts'
import type { Snapshot, Rollback, History } from '../history/history.ts'

interface RestoredQueue {
  readonly rollback: Rollback
  /** The queued owners in the first snapshot after the rollback. */
  readonly owners: readonly string[]
  readonly snapshots: readonly Snapshot[]
}

/**
 * A waiter's entry in a fair lock's queue. The waiter left the queue at some time between `from` and `to`.
 */
interface QueueEntry extends Span {
  readonly lock: string
  readonly owner: string
}

/** Whether a rollback may have restored this queue entry after its waiter had left the queue. */
export function wasRestored(history: History, { lock, owner, from, to }: QueueEntry): boolean {
  return queuesAfterRollbacks(history, lock).some(
    ({ rollback, owners }) =>
      owners.includes(owner) && to >= rollback.from - REPLICATION_LAG_MS && from <= rollback.to,
  )
}

/**
 * Returns the periods in which a fair lock's queue was blocked by a stale entry. Such an entry reappears when
 * a failover loses the write that removed it.
 */
export function spansBlockedByRestoredEntries(history: History, lock: string): Span[] {
  return queuesAfterRollbacks(history, lock).flatMap(({ rollback, owners, snapshots }) => {
    const blockedSnapshots = snapshots.filter(
      ({ queue: [head] }) => head !== undefined && owners.includes(head),
    )
    return blockedSnapshots.slice(-1).map(({ to }) => ({ from: rollback.to, to }))
  })
}

const queueCache = new WeakMap<History, Map<string, readonly RestoredQueue[]>>()

/**
 * Returns the waiters in a fair lock's queue after each loss of recent writes (a rollback). The result is
 * cached, because it is needed again for every waiter.
 */
function queuesAfterRollbacks(history: History, lock: string): readonly RestoredQueue[] {
  const queuesByLock = queueCache.get(history) ?? new Map<string, readonly RestoredQueue[]>()
  queueCache.set(history, queuesByLock)
  const lockQueues = queuesByLock.get(lock) ?? findQueuesAfterRollbacks(history, lock)
  queuesByLock.set(lock, lockQueues)
  return lockQueues
}

function findQueuesAfterRollbacks(history: History, lock: string): readonly RestoredQueue[] {
  if (history.spec(lock)?.kind !== 'fair') return []
  const lockSnapshots = history.snapshots.filter((snapshot) => snapshot.lock === lock)
  return history.rollbacksOf(lock).map((rollback) => {
    const snapshots = lockSnapshots.filter(({ from }) => from >= rollback.to)
    return { rollback, owners: snapshots[0]?.queue ?? [], snapshots }
  })
}
