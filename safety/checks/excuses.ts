/**
 * Computes excuses. An excuse is a time span in which a holder may wrongly believe that it has a lock,
 * because an injected fault destroyed the lock's data. The span starts when the key can first be missing, and
 * ends when the holder must have noticed. `docs/reference/guarantees.md` states the same limits for users.
 */
import { confirmationOf } from './confirmations.ts'
import { addRunningTime, intersects, type Span } from '../history/intervals.ts'
import { CAUSES, REPLICATION_LAG_MS, type Cause } from './causes.ts'
import { grantsDespiteEvictions, RESTART_PAUSE_MS, skipsRestartPause } from './lost-locks.ts'
import type { Grant, Hold, Restart, Rollback, History, Removal } from '../history/history.ts'

/**
 * A time span in which a safety violation is tolerated. During the span, an injected fault may have deleted a
 * lock from the server while its holder still believes that it has the lock.
 */
export interface Excuse extends Span {
  readonly why: Cause
  /** The number of semaphore permits that the server may have lost. For a lock, this is 1. */
  readonly permits: number
  /** Set if the key was lost in this restart. */
  readonly restart?: Restart | undefined
}

/**
 * The longest time between a server sending a reply and a worker recording it, unless the worker is stalled.
 */
const MAX_REPLY_TRANSIT_MS = 20
/** Clients reconnect within this time after a fault has ended. */
const RECONNECT_MS = 1_000

const excusesByHold = new WeakMap<Hold, readonly Excuse[]>()

/** Returns all time spans in which this hold may be missing on the server because of an injected fault. */
export function excusesOf(history: History, hold: Hold): readonly Excuse[] {
  const rollbacks = history.rollbacksOf(hold.lock).filter(({ why }) => why !== 'unconfirmed')
  const excuses = excusesByHold.get(hold) ?? [
    ...removalsOf(history, hold).flatMap((removal) => excusesAfterRemoval(history, hold, removal)),
    ...rollbacks.flatMap((rollback) => excusesAfterRollback(history, hold, rollback)),
  ]
  excusesByHold.set(hold, excuses)
  return excuses
}

/**
 * Returns whether an injected fault may have deleted this held lock from the server at any time during
 * `span`.
 */
export function isExcused(history: History, hold: Hold, span: Span): boolean {
  return excusesOf(history, hold).some((excuse) => intersects(excuse, span))
}

/**
 * Whether a hold's permits may have been expired on the server during `span`, because a failover lost their renewals. A
 * later renewal does not disprove that, as it does for a key: a command that was built before the expiry renews permits
 * that nobody has reclaimed. It does prove that nobody else had them, so this excuses no overlap.
 */
export function mayHaveLapsed(history: History, hold: Hold, span: Span): boolean {
  if (history.spec(hold.lock)?.permits === undefined) return false
  return history.rollbacksOf(hold.lock).some((rollback) => {
    const from = expiryWithoutRenewals(history, hold, rollback)
    const to =
      hold.ownership.renewals.find(({ until }) => until - longestTtlOf(hold) > rollback.to)?.at ?? from
    return rollback.why !== 'unconfirmed' && from < to && intersects({ from, to }, span)
  })
}

/** Whether an excuse extends to this second holder. It does not if the library should have withheld that grant. */
export function excusesGrant(history: History, { why, restart }: Excuse, hold: Hold): boolean {
  if (restart !== undefined) return !skipsRestartPause(history, hold, restart)
  return why !== 'evicted' || !grantsDespiteEvictions(history).has(hold)
}

/** Returns the injected key deletions that removed this held lock, or some of its permits, from a server. */
export function removalsOf(history: History, { lock, fields }: Hold): Removal[] {
  return history.removals.filter(
    (removal) => removal.lock === lock && fields.some((field) => removal.fields.includes(field)),
  )
}

function excusesAfterRemoval(history: History, hold: Hold, removal: Removal): Excuse[] {
  const { why } = removal
  const restart = why === 'restarted' ? history.restarts.find(({ from }) => from >= removal.to) : undefined
  const from = history.spec(hold.lock)?.kind === 'red' ? majorityLostAt(hold, removal) : removal.from
  const to = lossDetectionDeadline(history, hold, removal, restart)
  const permits = hold.fields.filter((field) => removal.fields.includes(field)).length
  return from < to ? [{ from, to, why, permits, restart }] : []
}

/**
 * Returns the time at which a Redlock (a majority lock on several servers) stops being exclusive after one
 * server has lost its key. That happens when enough of the holder's keys on the other servers have expired
 * for another caller to acquire a majority.
 */
function majorityLostAt({ owner }: Hold, { from, votes }: Removal): number {
  if (votes === undefined) return Infinity
  const expiries = votes.others.filter(({ field }) => field === owner).map(({ until }) => until)
  const minServersToBlockMajority = Math.ceil(votes.members / 2)
  return Math.max(from, expiries.sort((a, b) => b - a)[minServersToBlockMajority - 1] ?? from)
}

/**
 * Returns the time by which a holder must have noticed that its lock key was deleted: with the reply to its next
 * renewal or check, or after a restart, within the pause. If something else keeps it from the server, the holder
 * notices only when the lease expires.
 */
function lossDetectionDeadline(
  history: History,
  hold: Hold,
  removal: Span,
  restart: Restart | undefined,
): number {
  const deadline = removal.to + longestTtlOf(hold)
  const pauses = history.pauses(hold.process)
  const noticedAt =
    restart === undefined
      ? addRunningTime(nextRenewalDueAt(history, hold, removal), history.config.renewalReplyMs, pauses)
      : addRunningTime(restart.to, RESTART_PAUSE_MS, pauses)
  const hasOutage = history
    .outages(hold.process)
    .filter((fault) => restart === undefined || !intersects(fault, restart))
    .some(({ from, to }) => from <= noticedAt && to + RECONNECT_MS >= removal.from)
  // Renewals fail while a server restarts, which the pause allows for.
  const isBlocked =
    hasOutage || (restart === undefined && hasFailedRenewal(history, hold, removal, noticedAt))
  return isBlocked ? deadline : Math.min(noticedAt, deadline)
}

/** A lease is renewed after each third of its TTL. A fixed one is checked as often as a default one is renewed. */
function nextRenewalDueAt({ config }: History, hold: Hold, removal: Span): number {
  const { watched, grants } = hold.ownership
  const [firstGrant, ...reentries] = grants
  // The holder sends nothing before it has received the lock.
  const startAt = Math.max(removal.to, firstGrant.to)
  if (watched) return startAt + longestTtlOf(hold) / 3
  // A nested call renews a fixed lease, and the period of the checks starts again when it has ended.
  const reentryEnds = reentries.map(({ attempt, to }) => attempt.hold?.released?.at ?? to)
  return Math.max(startAt, ...reentryEnds) + config.watchdogMs / 3
}

/** A failed check leaves no event, so for a fixed lease, any renewal of its process that failed meanwhile counts. */
function hasFailedRenewal(
  history: History,
  { ownership, process }: Hold,
  removal: Span,
  dueAt: number,
): boolean {
  if (ownership.failedRenewals.some((at) => at >= removal.from)) return true
  const failures = ownership.watched ? [] : (history.failedRenewals.get(process) ?? [])
  return failures.some((at) => at >= removal.from && at <= dueAt + history.config.watchdogMs / 3)
}

/**
 * Returns the time spans in which a held lock may be missing on the server because a failover lost recent
 * writes. A failover also disconnects the holder, which may not notice the loss until its lease expires.
 */
function excusesAfterRollback(history: History, hold: Hold, rollback: Rollback): Excuse[] {
  const commonFields = {
    to: rollback.to + longestTtlOf(hold),
    permits: hold.fields.length,
  }
  const grantLossCause = causeOfLostGrant(history, hold.ownership.grants[0], rollback)
  const excusedFrom =
    grantLossCause === undefined ? expiryWithoutRenewals(history, hold, rollback) : rollback.takeoverAt
  if (excusedFrom >= commonFields.to || isRenewedAfter(history, hold, rollback)) return []
  return [
    {
      ...commonFields,
      from: excusedFrom,
      why: grantLossCause ?? (rollback.why === 'other' ? 'renewals' : rollback.why),
    },
  ]
}

/**
 * Returns the time at which the lock's key expires if a failover discarded a write that extended its TTL (a
 * renewal or a re-entrant acquire). The key then keeps the expiry time that it had before the failover.
 * Returns `Infinity` if there was no such write to discard.
 */
function expiryWithoutRenewals(history: History, hold: Hold, rollback: Rollback): number {
  const { renewals, grants } = hold.ownership
  const lossWindowStart = rollback.from - REPLICATION_LAG_MS
  const firstRenewal = renewals.find(({ at }) => at >= lossWindowStart)
  if (firstRenewal === undefined || firstRenewal.at > replyRecordingDeadline(history, hold, rollback))
    return Infinity
  const confirmedDeadlines = renewals.filter(({ at }) => at < lossWindowStart).map(({ until }) => until)
  return Math.max(rollback.takeoverAt, grants[0].until, ...confirmedDeadlines)
}

/**
 * Returns whether the lock was successfully renewed after a failover. Such a renewal proves that the new
 * primary still has the lock's key.
 */
function isRenewedAfter(history: History, hold: Hold, rollback: Rollback): boolean {
  const ttlMs = longestTtlOf(hold)
  const laterRollbacks = history.rollbacksOf(hold.lock).filter(({ to }) => to >= rollback.to)
  return hold.ownership.renewals.some(({ at, until }) => {
    const renewalSpan = { from: until - ttlMs, to: at }
    return (
      renewalSpan.from > rollback.to &&
      !laterRollbacks.some(({ from, to }) => intersects({ from: from - REPLICATION_LAG_MS, to }, renewalSpan))
    )
  })
}

/**
 * Returns the time by which the holder's process must have received and recorded all replies that the server
 * sent before the failover ended.
 */
function replyRecordingDeadline(history: History, { process }: Hold, { to }: Rollback): number {
  const stall = history
    .stalls(process)
    .filter(({ from }) => from <= to + MAX_REPLY_TRANSIT_MS)
    .at(-1)
  return Math.max(to, stall?.to ?? to) + MAX_REPLY_TRANSIT_MS
}

/**
 * Returns the earliest time at which a failover may have lost this holder's fencing token. From then on, the
 * new primary may issue the same token again. Considers only acquisitions that completed by time `at`.
 * Returns `Infinity` if no failover could have lost the token. A clock token counts as lost only if it was granted
 * while there were two primaries.
 */
export function tokenLostAt(history: History, hold: Hold, at: number = Infinity): number {
  const [firstGrant, ...nestedGrants] = hold.ownership.grants
  const losses = history.rollbacksOf(hold.lock).filter((rollback) => {
    const isGrantLost = (grant: Grant): boolean =>
      grant.to <= at &&
      (history.config.clockTokens !== true || hadTwoPrimaries(rollback, grant)) &&
      causeOfLostGrant(history, grant, rollback) !== undefined
    // A successful renewal after the failover proves that the owner's first acquisition survived. It proves
    // nothing about re-entrant acquisitions.
    return (
      nestedGrants.some(isGrantLost) || (isGrantLost(firstGrant) && !isRenewedAfter(history, hold, rollback))
    )
  })
  return Math.min(...losses.map(({ takeoverAt }) => takeoverAt))
}

function hadTwoPrimaries({ takeoverAt, to }: Rollback, span: Span): boolean {
  return takeoverAt < to && intersects(span, { from: takeoverAt, to })
}

/**
 * Returns the cause to report if this failover may have lost the lock acquisition. Returns undefined if the
 * new primary must have received the acquisition.
 */
function causeOfLostGrant(history: History, grant: Grant, rollback: Rollback): Cause | undefined {
  const { hold } = grant.attempt
  if (hold === undefined || !intersects(grant, { from: rollback.from - REPLICATION_LAG_MS, to: rollback.to }))
    return undefined
  const confirmation = confirmationOf(history, hold)
  // 'short' means that the lock was granted with fewer replica acknowledgements than configured. That is a
  // library bug, so the failover does not excuse it.
  if (confirmation === 'short' || rollback.why === 'unconfirmed') return undefined
  const mayBeMissing = confirmation === 'alone' || confirmation < (history.config.replicas ?? 0)
  if (mayBeMissing && CAUSES[rollback.why].losesGrants && grant.to >= rollback.from) return rollback.why
  // With a witness, a grant before the write-off had to wait for the promoted replica.
  if (rollback.why === 'written-off') return undefined
  // 'alone' means that the primary had reported no replicas, so the worker did not wait for replication. A
  // replica may then have reconnected and become primary before it received the acquisition.
  return confirmation === 'alone' && history.config.acks !== undefined ? 'uncounted' : undefined
}

function longestTtlOf({ ownership }: Hold): number {
  return Math.max(...ownership.ttls)
}
