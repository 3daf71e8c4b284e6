/**
 * Decides when an injected fault explains why a holder believes that it has a lock which the server no longer
 * records. Such an excuse needs a loss that hit the holder's key. It starts when the key can first be missing,
 * and ends when the holder must have noticed. `docs/guarantees.md` states the same limits for users.
 */
import { confirmationOf } from './confirmations.js'
import { addRunningTime, intersects, type Span } from '../history/intervals.js'
import { CAUSES, REPLICATION_LAG_MS, type Cause } from './causes.js'
import type { Grant, Hold, Rollback, History, Removal } from '../history/history.js'

/**
 * A span in which a fault may have removed a hold from the server, while its owner believes that it still has
 * the lock.
 */
export interface Excuse extends Span {
  readonly why: Cause
  /** When the loss happened. It identifies the fault. */
  readonly lostAt: number
  /** How many of the hold's permits may be missing; 1 for a lock. */
  readonly permits: number
}

/** A running process records a reply at most this long after the server sent it. */
const IN_FLIGHT_MS = 20
/** Clients reconnect within this time after a fault has ended. */
const RECONNECT_MS = 1_000

const cache = new WeakMap<Hold, readonly Excuse[]>()

/** Returns all spans in which an injected fault excuses this hold. */
export function excusesOf(history: History, hold: Hold): readonly Excuse[] {
  const excuses = cache.get(hold) ?? [
    ...removalsOf(history, hold).flatMap((removal) => excusesAfterRemoval(history, hold, removal)),
    ...history.rollbacksOf(hold.lock).flatMap((rollback) => excusesAfterRollback(history, hold, rollback)),
  ]
  cache.set(hold, excuses)
  return excuses
}

/** Whether the hold may be missing on the server at some moment of the span. */
export function isExcused(history: History, hold: Hold, span: Span): boolean {
  return excusesOf(history, hold).some((excuse) => intersects(excuse, span))
}

/** Returns the removals that deleted this hold's owner field, one of its permits, or one of its red-lock votes. */
export function removalsOf(history: History, { lock, fields }: Hold): Removal[] {
  return history.removals.filter(
    (removal) => removal.lock === lock && fields.some((field) => removal.fields.includes(field)),
  )
}

function excusesAfterRemoval(history: History, hold: Hold, removal: Removal): Excuse[] {
  const from = history.spec(hold.lock)?.kind === 'red' ? majorityLostAt(hold, removal) : removal.from
  const to = noticeDeadline(history, hold, removal)
  const permits = hold.fields.filter((field) => removal.fields.includes(field)).length
  return from < to ? [{ from, to, why: 'removed', lostAt: removal.from, permits }] : []
}

/**
 * Returns when a red lock stops excluding other callers after a removal: when its unexpired votes on the
 * other servers are too few to block a majority.
 */
function majorityLostAt({ owner }: Hold, { from, votes }: Removal): number {
  if (votes === undefined) return Infinity
  const expiries = votes.others.filter(({ field }) => field === owner).map(({ until }) => until)
  const blockingVoteCount = Math.ceil(votes.members / 2)
  return Math.max(from, expiries.sort((a, b) => b - a)[blockingVoteCount - 1] ?? from)
}

/**
 * Returns the time by which the holder must have noticed a removal. The watchdog sends its next renewal
 * within a third of the TTL, and the reply reveals the removal. A lease without a watchdog, or one whose
 * renewals cannot reach the server, lasts until its deadline.
 */
function noticeDeadline(history: History, hold: Hold, removal: Span): number {
  const { ownership, process } = hold
  const ttlMs = longestTtlOf(hold)
  const deadline = removal.to + ttlMs
  if (!ownership.watched) return deadline
  // The watchdog starts when the grant arrives, which may be after the removal.
  const start = Math.max(removal.to, ownership.grants[0].to)
  const pauses = [...history.stalls(process), ...history.stalls('world'), ...history.slowPolls]
  const noticedAt = addRunningTime(start + ttlMs / 3, history.config.renewalReplyMs, pauses)
  const areRenewalsBlocked =
    ownership.failedRenewals.some((at) => at >= removal.from) ||
    history.outages(process).some(({ from, to }) => from <= noticedAt && to + RECONNECT_MS >= removal.from)
  return areRenewalsBlocked ? deadline : Math.min(noticedAt, deadline)
}

/**
 * Returns the spans in which a rollback excuses the hold. A failover disconnects the holder, so they last
 * until the lease's deadline.
 */
function excusesAfterRollback(history: History, hold: Hold, rollback: Rollback): Excuse[] {
  const commonFields = {
    to: rollback.to + longestTtlOf(hold),
    lostAt: rollback.to,
    permits: hold.fields.length,
  }
  const why = whyGrantLost(history, hold.ownership.grants[0], rollback)
  const from = why === undefined ? expiryWithoutRenewals(history, hold, rollback) : rollback.takeoverAt
  if (from >= commonFields.to || isRenewedAfter(history, hold, rollback)) return []
  return [{ ...commonFields, from, why: why ?? (rollback.why === 'other' ? 'renewals' : rollback.why) }]
}

/**
 * Returns when the key expires if the rollback lost a renewal or a re-entry, which is the last deadline
 * confirmed before the rollback. Returns `Infinity` if neither happened during the rollback.
 */
function expiryWithoutRenewals(history: History, hold: Hold, rollback: Rollback): number {
  const { renewals, grants } = hold.ownership
  const since = rollback.from - REPLICATION_LAG_MS
  const firstRenewal = renewals.find(({ at }) => at >= since)
  if (firstRenewal === undefined || firstRenewal.at > recordingTime(history, hold, rollback)) return Infinity
  const confirmedDeadlines = renewals.filter(({ at }) => at < since).map(({ until }) => until)
  return Math.max(rollback.takeoverAt, grants[0].until, ...confirmedDeadlines)
}

/** Whether the new primary renewed the hold, which proves that it had the key. */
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

/** Returns the time by which the holder has recorded every reply that was sent before the rollback ended. */
function recordingTime(history: History, { process }: Hold, { to }: Rollback): number {
  const stall = history
    .stalls(process)
    .filter(({ from }) => from <= to + IN_FLIGHT_MS)
    .at(-1)
  return Math.max(to, stall?.to ?? to) + IN_FLIGHT_MS
}

/**
 * Returns the time from which a new primary may issue one of this owner's tokens again, because a failover
 * lost its grant. Considers only grants up to `at`, and returns `Infinity` if none was lost. No other fault
 * can repeat a token, because the run restores the counters that it removes.
 */
export function tokenLostAt(history: History, hold: Hold, at: number = Infinity): number {
  const [first, ...nested] = hold.ownership.grants
  const losses = history.rollbacksOf(hold.lock).filter((rollback) => {
    const isLost = (grant: Grant): boolean =>
      grant.to <= at && whyGrantLost(history, grant, rollback) !== undefined
    // A renewal proves that the first grant survived, but not that a nested one did.
    return nested.some(isLost) || (isLost(first) && !isRenewedAfter(history, hold, rollback))
  })
  return Math.min(...losses.map(({ takeoverAt }) => takeoverAt))
}

/** Returns why the rollback may have lost this grant, or undefined if the new primary must have it. */
function whyGrantLost(history: History, grant: Grant, rollback: Rollback): Cause | undefined {
  const { hold } = grant.attempt
  if (hold === undefined || !intersects(grant, { from: rollback.from - REPLICATION_LAG_MS, to: rollback.to }))
    return undefined
  const confirmation = confirmationOf(history, hold)
  // Too few confirmations are reported as a finding, not excused. A grant that all replicas confirmed cannot
  // be lost, because the promoted replica has it.
  if (confirmation === 'short') return undefined
  const mayBeMissing = confirmation === 'alone' || confirmation < (history.config.replicas ?? 0)
  if (mayBeMissing && CAUSES[rollback.why].losesGrants && grant.to >= rollback.from) return rollback.why
  // The grant waited for no replica although some may have reconnected, so it is no safer than a renewal.
  return confirmation === 'alone' && history.config.acks !== undefined ? 'uncounted' : undefined
}

function longestTtlOf({ ownership }: Hold): number {
  return Math.max(...ownership.ttls)
}
