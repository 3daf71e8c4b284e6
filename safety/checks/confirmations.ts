/**
 * Determines how many replicas had acknowledged a lock acquisition by the time the caller received the lock.
 * The counts come from the server replies that were recorded on the worker's connections.
 */
import type { Finding } from './findings.ts'
import type { WaitReply, ReplicaCount, Hold, History } from '../history/history.ts'

/**
 * The replication status of a grant. A number is the count of replicas that acknowledged the grant, and means
 * that the count satisfied `acks`. `alone` means that no acknowledgement was required, because the primary
 * had reported no replica in sync. `short` means that too few replicas acknowledged the grant, which is a
 * bug.
 */
export type Confirmation = number | 'alone' | 'short'

/**
 * The maximum age of the replica count that a worker uses to decide how many acknowledgements it needs. The
 * primary's reply may take three seconds to arrive, and the worker caches it for one more second.
 */
const REPLICA_COUNT_VALID_MS = 4_000

export function confirmationOf(history: History, hold: Hold): Confirmation {
  if (history.config.acks === undefined) return 'alone'
  const reply = waitReplyFor(history, hold)
  const requiredAckCount = requiredAcks(history, hold)
  if (reply === undefined) return requiredAckCount === 0 ? 'alone' : 'short'
  // Compare the reply with the count that this acquisition required, and not with WAIT's argument. Several
  // acquisitions can share one WAIT command, and another of them may have required more replicas.
  const { acks = 0 } = reply
  if (acks >= Math.max(1, requiredAckCount)) return acks
  // WAIT reported too few replicas. This is not a bug if the primary had reported that no replica is in sync.
  // In that case the library repeats the acquire for the same owner, so this reply may belong to the
  // abandoned first attempt.
  return requiredAckCount === 0 && sawNoReplicas(history, hold) ? 'alone' : 'short'
}

/**
 * Returns whether any primary reported zero in-sync replicas in its last reply before this lock was granted.
 */
function sawNoReplicas(history: History, hold: Hold): boolean {
  const latestCountByProxy = new Map(
    replicaCountsBeforeGrant(history, hold).map(({ way, inStep }) => [way, inStep]),
  )
  return [...latestCountByProxy.values()].includes(0)
}

/**
 * Returns the last reply to a Redis WAIT command that was sent for this acquisition. Only replies that
 * arrived before the caller received the lock are considered.
 */
function waitReplyFor({ waitReplies }: History, { owner, fields, grantedAt }: Hold): WaitReply | undefined {
  const replies = waitReplies.get(owner) ?? waitReplies.get(fields[0] ?? '')
  return replies?.filter(({ at }) => at <= grantedAt).at(-1)
}

/**
 * Returns how many replicas had to acknowledge this lock acquisition. The checker cannot know which of the
 * recently reported replica counts the worker used, so it assumes the lowest.
 */
function requiredAcks(history: History, hold: Hold): number {
  const { acks } = history.config
  if (typeof acks === 'number') return acks
  const counts = replicaCountsBeforeGrant(history, hold)
  const recentCounts = counts.filter(({ at }) => at >= hold.attempt.invokedAt - REPLICA_COUNT_VALID_MS)
  // If the primary has not reported its number of replicas recently, use the last number that it reported.
  const requiredAckCount = Math.min(
    ...(recentCounts.length > 0 ? recentCounts : counts.slice(-1)).map(({ inStep }) => inStep),
  )
  const needsMajority = acks === 'default' && history.config.hasWitness !== true
  return needsMajority ? Math.ceil(requiredAckCount / 2) : requiredAckCount
}

function replicaCountsBeforeGrant({ replicaCounts }: History, { process, grantedAt }: Hold): ReplicaCount[] {
  return (replicaCounts.get(process.split('.')[0] ?? '') ?? []).filter(({ at }) => at <= grantedAt)
}

/**
 * Reports a violation for each lock acquisition that too few replicas acknowledged. Only an owner's first
 * acquisition is checked. Re-entrant calls and hand-overs within one process reuse that acquisition, so they
 * need no acknowledgement of their own.
 */
export function checkConfirmations(history: History): Finding[] {
  const seenOwnerships = new Set<Hold['ownership']>()
  return history.holds.flatMap((hold) => {
    const isFirstGrantOfOwner = !seenOwnerships.has(hold.ownership) && hold.attempt.parent === undefined
    seenOwnerships.add(hold.ownership)
    if (!isFirstGrantOfOwner || confirmationOf(history, hold) !== 'short') return []
    const reply = waitReplyFor(history, hold)
    if (reply === undefined && history.config.redirects === true) return []
    const { call, lock, grantedAt: at } = hold
    const message = `call ${call} was granted the lock although WAIT ${describeWait(reply)}`
    return [{ check: 'confirmed' as const, lock, at, message, calls: [call] }]
  })
}

function describeWait(reply: WaitReply | undefined): string {
  if (reply === undefined) return 'was not sent'
  const { asked, acks } = reply
  return acks === undefined
    ? 'failed with an error'
    : `was acknowledged by ${String(acks)} of ${String(asked)} replicas`
}
