/** Checks the grant order of fair locks against the queues in the server snapshots. */
import type { Finding } from './findings.js'
import { NOTIFICATIONS_LOST } from '../workloads/hand-overs.js'
import { mergeSpans, intersects } from '../history/intervals.js'
import type { Hold, Snapshot, History } from '../history/history.js'

/** The time after a failover in which clients reconnect and their queue entries may expire. */
const RECOVERY_MS = 3_000
/** A waiter that cannot reach the server for this long may lose its queue entry. */
const SILENT_MS = 1_000
/** How long after a waiter was unreachable another caller may still remove its expired queue entry. */
const EVICTION_MS = 1_000

/** The last snapshot that showed `first` ahead of `second` in the queue. */
interface QueueOrder {
  readonly first: string
  readonly second: string
  readonly snapshot: Snapshot
}

/**
 * Checks that a waiter ahead in the queue is granted first. A waiter that a fault cut off from the server is
 * exempt, because its entry may have expired, in which case it rejoins at the end.
 */
export function checkFairOrder(history: History): Finding[] {
  return history.config.locks
    .filter(({ kind }) => kind === 'fair')
    .flatMap(({ name }) => {
      const holds = outermostHolds(history.holdsOf(name))
      const byOwner = new Map(holds.map((hold) => [hold.owner, hold]))
      const snapshots = history.snapshots.filter(({ lock }) => lock === name)
      const queueFindings = queueOrders(snapshots).flatMap(({ first, second, snapshot }) =>
        checkOvertaking(history, { first: byOwner.get(first), second: byOwner.get(second), snapshot }),
      )
      return [...queueFindings, ...checkLateArrivals(history, holds, snapshots)]
    })
}

/** Returns the holds that are not nested in another. */
function outermostHolds(holds: readonly Hold[]): Hold[] {
  return holds.filter(({ attempt }) => attempt.parent === undefined)
}

function queueOrders(snapshots: readonly Snapshot[]): QueueOrder[] {
  const orders = new Map<string, QueueOrder>()
  for (const snapshot of snapshots) {
    snapshot.queue.forEach((first, i) => {
      for (const second of snapshot.queue.slice(i + 1)) {
        orders.set(`${first} ${second}`, { first, second, snapshot })
        orders.delete(`${second} ${first}`)
      }
    })
  }
  return [...orders.values()]
}

/** Reports calls that began after a waiter was seen in the queue, but were granted before it. */
function checkLateArrivals(
  history: History,
  holds: readonly Hold[],
  snapshots: readonly Snapshot[],
): Finding[] {
  const firstSeen = new Map<string, Snapshot>()
  for (const snapshot of snapshots)
    for (const owner of snapshot.queue) if (!firstSeen.has(owner)) firstSeen.set(owner, snapshot)
  return holds.flatMap((first) => {
    const snapshot = firstSeen.get(first.owner)
    if (snapshot === undefined) return []
    const second = holds.find(
      ({ attempt, grantedAt }) => attempt.invokedAt > snapshot.to && grantedAt < first.grantedAt,
    )
    return checkOvertaking(history, { first, second, snapshot })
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
  const recoveries = failovers.map(({ to }) => ({ from: to, to: to + RECOVERY_MS }))
  // Lost notifications are not an excuse, because a waiter polls often enough to keep its entry.
  const silences = history
    .disruptions(first.process)
    .filter((span) => !('fault' in span && span.fault === NOTIFICATIONS_LOST))
  // A busy machine stalls repeatedly, so merge the spans to get the real length of each silence.
  const silenceSpans = mergeSpans(silences).map(({ from, to }) => ({
    from,
    to: to - from < SILENT_MS ? to : to + EVICTION_MS,
  }))
  const disruptions = [...silenceSpans, ...recoveries]
  if (disruptions.some(({ from, to }) => from <= first.grantedAt && to >= snapshot.from)) return []
  const message = `call ${second.call} was granted before ${first.call}, which was ahead of it in the queue`
  return [
    { check: 'order', lock: first.lock, at: second.grantedAt, message, calls: [first.call, second.call] },
  ]
}
