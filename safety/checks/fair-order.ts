/** Checks the grant order of fair locks against the queues in the server snapshots. */
import type { Finding } from './findings.ts'
import { LOST_NOTIFICATIONS_FAULT_NAME } from '../workloads/hand-overs.ts'
import { mergeSpans, intersects } from '../history/intervals.ts'
import type { Hold, Snapshot, History } from '../history/history.ts'

/** The time after a failover in which clients reconnect and their queue entries may expire. */
const RECOVERY_MS = 3_000
/** A waiter that cannot reach the server for this long may lose its queue entry. */
const MIN_EVICTING_OUTAGE_MS = 1_000
/**
 * A waiter's queue entry can expire while the waiter cannot reach the server. This is how long after such an
 * outage another caller may still remove the expired entry.
 */
const EVICTION_WINDOW_MS = 1_000

/**
 * Two waiters, `first` ahead of `second` in the queue, and the last snapshot that showed them in that order.
 */
interface QueueOrder {
  readonly first: string
  readonly second: string
  readonly snapshot: Snapshot
}

/**
 * Checks that fair locks are granted in queue order. A waiter that a fault disconnected is exempt: its queue
 * entry may have expired, and the waiter then rejoins at the end of the queue.
 */
export function checkFairOrder(history: History): Finding[] {
  return history.config.locks
    .filter(({ kind }) => kind === 'fair')
    .flatMap(({ name }) => {
      const holds = outermostHolds(history.holdsOf(name))
      const holdByOwner = new Map(holds.map((hold) => [hold.owner, hold]))
      const snapshots = history.snapshots.filter(({ lock }) => lock === name)
      const queueFindings = findQueueOrders(snapshots).flatMap(({ first, second, snapshot }) =>
        checkOvertaking(history, {
          first: holdByOwner.get(first),
          second: holdByOwner.get(second),
          snapshot,
        }),
      )
      return [...queueFindings, ...checkLateArrivals(history, holds, snapshots)]
    })
}

/** Returns the holds that are not nested in another. */
function outermostHolds(holds: readonly Hold[]): Hold[] {
  return holds.filter(({ attempt }) => attempt.parent === undefined)
}

function findQueueOrders(snapshots: readonly Snapshot[]): QueueOrder[] {
  const orderByWaiterPair = new Map<string, QueueOrder>()
  for (const snapshot of snapshots) {
    snapshot.queue.forEach((first, i) => {
      for (const second of snapshot.queue.slice(i + 1)) {
        orderByWaiterPair.set(`${first} ${second}`, { first, second, snapshot })
        orderByWaiterPair.delete(`${second} ${first}`)
      }
    })
  }
  return [...orderByWaiterPair.values()]
}

/** Reports calls that overtook a waiter which was already in the queue when the call began. */
function checkLateArrivals(
  history: History,
  holds: readonly Hold[],
  snapshots: readonly Snapshot[],
): Finding[] {
  const firstSnapshotByOwner = new Map<string, Snapshot>()
  for (const snapshot of snapshots)
    for (const owner of snapshot.queue)
      if (!firstSnapshotByOwner.has(owner)) firstSnapshotByOwner.set(owner, snapshot)
  return holds.flatMap((queuedHold) => {
    const snapshot = firstSnapshotByOwner.get(queuedHold.owner)
    if (snapshot === undefined) return []
    const overtakingHold = holds.find(
      ({ attempt, grantedAt }) => attempt.invokedAt > snapshot.to && grantedAt < queuedHold.grantedAt,
    )
    return checkOvertaking(history, { first: queuedHold, second: overtakingHold, snapshot })
  })
}

interface OrderedHolds {
  readonly first: Hold | undefined
  readonly second: Hold | undefined
  readonly snapshot: Snapshot
}

function checkOvertaking(history: History, { first, second, snapshot }: OrderedHolds): Finding[] {
  if (first === undefined || second === undefined || first.grantedAt <= second.grantedAt) return []
  const rollbacks = history.rollbacksOf(first.lock)
  const failovers = history.faults.filter((fault) =>
    rollbacks.some((rollback) => intersects(fault, rollback)),
  )
  const recoverySpans = failovers.map(({ to }) => ({ from: to, to: to + RECOVERY_MS }))
  // Do not count lost Pub/Sub notifications as an outage. The waiter still polls the server, so it keeps its
  // position in the queue and must not be overtaken.
  const outages = history
    .disruptions(first.process)
    .filter((span) => !('fault' in span && span.fault === LOST_NOTIFICATIONS_FAULT_NAME))
  // Merge adjacent outages first. A busy machine causes many short stalls in a row, and together they can be
  // long enough for the waiter's queue entry to expire.
  const evictionRiskSpans = mergeSpans(outages).map(({ from, to }) => ({
    from,
    to: to - from < MIN_EVICTING_OUTAGE_MS ? to : to + EVICTION_WINDOW_MS,
  }))
  const disruptions = [...evictionRiskSpans, ...recoverySpans]
  if (disruptions.some(({ from, to }) => from <= first.grantedAt && to >= snapshot.from)) return []
  const message = `call ${second.call} was granted before ${first.call}, which was ahead of it in the queue`
  return [
    { check: 'order', lock: first.lock, at: second.grantedAt, message, calls: [first.call, second.call] },
  ]
}
