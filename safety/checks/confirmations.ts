/**
 * Determines how many replicas had acknowledged a grant when its caller received it, from the replies on the
 * worker's connections.
 */
import type { Finding } from './findings.js'
import type { WaitReply, ReplicaCount, Hold, History } from '../history/history.js'

/**
 * The replication status of a grant. A number is how many replicas acknowledged it, when that satisfies `acks`.
 * `alone` means that no acknowledgement was required, because the primary had reported no replica in sync.
 * `short` means that too few acknowledged it, so it should not have been granted.
 */
export type Confirmation = number | 'alone' | 'short'

/** A worker caches a replica count for one second, and the reply that carries the count may take up to three. */
const REPLICA_COUNT_VALID_MS = 4_000

export function confirmationOf(history: History, hold: Hold): Confirmation {
  if (history.config.acks === undefined) return 'alone'
  const reply = waitReplyFor(history, hold)
  const required = requiredAcks(history, hold)
  if (reply === undefined) return required === 0 ? 'alone' : 'short'
  // Several calls share one WAIT, which requests the highest count that any of them needs.
  const { acks = 0 } = reply
  if (acks >= Math.max(1, required)) return acks
  // The library retries under the same owner once it learns that there is no replica to wait for.
  return required === 0 && sawNoReplicas(history, hold) ? 'alone' : 'short'
}

/** Whether the latest reply of at least one primary reported no replica in sync. */
function sawNoReplicas(history: History, hold: Hold): boolean {
  const latestCounts = new Map(
    replicaCountsBeforeGrant(history, hold).map(({ way, inStep }) => [way, inStep]),
  )
  return [...latestCounts.values()].includes(0)
}

/** Returns the last WAIT reply for the hold's owner or first permit that arrived before the grant. */
function waitReplyFor({ waitReplies }: History, { owner, fields, grantedAt }: Hold): WaitReply | undefined {
  const replies = waitReplies.get(owner) ?? waitReplies.get(fields[0] ?? '')
  return replies?.filter(({ at }) => at <= grantedAt).at(-1)
}

/**
 * Returns the acknowledgements that the grant needed, using the lowest replica count that the worker may have
 * cached.
 */
function requiredAcks(history: History, hold: Hold): number {
  const { acks } = history.config
  if (typeof acks === 'number') return acks
  const counts = replicaCountsBeforeGrant(history, hold)
  const recent = counts.filter(({ at }) => at >= hold.attempt.invokedAt - REPLICA_COUNT_VALID_MS)
  // If the primary has not replied recently, its last count still applies.
  const required = Math.min(...(recent.length > 0 ? recent : counts.slice(-1)).map(({ inStep }) => inStep))
  return acks === 'any' ? Math.min(1, required) : required
}

function replicaCountsBeforeGrant({ replicaCounts }: History, { process, grantedAt }: Hold): ReplicaCount[] {
  return (replicaCounts.get(process.split('.')[0] ?? '') ?? []).filter(({ at }) => at <= grantedAt)
}

/**
 * Reports grants with too few acknowledgements. Re-entries and local hand-overs rely on the owner's first
 * grant.
 */
export function checkConfirmations(history: History): Finding[] {
  const seenOwnerships = new Set<Hold['ownership']>()
  return history.holds.flatMap((hold) => {
    const isFirst = !seenOwnerships.has(hold.ownership) && hold.attempt.parent === undefined
    seenOwnerships.add(hold.ownership)
    if (!isFirst || confirmationOf(history, hold) !== 'short') return []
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
