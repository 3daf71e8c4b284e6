/**
 * Decides when an injected fault explains why a holder believes that it has a lock which the server no longer
 * records. Such an excuse needs a loss that hit the holder's key. It starts when the key can first be missing,
 * and ends when the holder must have noticed. `docs/guarantees.md` states the same limits for users.
 */
import { confirmationOf } from './confirmations.js'
import { afterRunning, meets, type Span } from './intervals.js'
import { EXPECTED, LAG_MS, type Cause } from './reasons.js'
import type { Grant, Hold, Rollback, Story, Theft } from './story.js'

/** A span in which a hold may be missing on the server although its owner believes in it. */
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
export function excusesOf(story: Story, hold: Hold): readonly Excuse[] {
  const excuses = cache.get(hold) ?? [
    ...theftsOf(story, hold).flatMap((theft) => afterTheft(story, hold, theft)),
    ...story.rollbacksOf(hold.lock).flatMap((rollback) => afterRollback(story, hold, rollback)),
  ]
  cache.set(hold, excuses)
  return excuses
}

/** Whether the hold may be missing on the server at some moment of the span. */
export function isExcused(story: Story, hold: Hold, span: Span): boolean {
  return excusesOf(story, hold).some((excuse) => meets(excuse, span))
}

/** The removals that took this hold's field, one of its permits, or one of its votes. */
export function theftsOf(story: Story, { lock, fields }: Hold): Theft[] {
  return story.thefts.filter(
    (theft) => theft.lock === lock && fields.some((one) => theft.fields.includes(one)),
  )
}

function afterTheft(story: Story, hold: Hold, theft: Theft): Excuse[] {
  const from = story.thing(hold.lock)?.kind === 'red' ? majorityLostAt(hold, theft) : theft.from
  const to = noticedBy(story, hold, theft)
  const permits = hold.fields.filter((field) => theft.fields.includes(field)).length
  return from < to ? [{ from, to, why: 'removed', lostAt: theft.from, permits }] : []
}

/** A red lock excludes others until its votes on the other members are too few to block a majority. */
function majorityLostAt({ owner }: Hold, { from, votes }: Theft): number {
  if (votes === undefined) return Infinity
  const expiries = votes.others.filter(({ field }) => field === owner).map(({ until }) => until)
  const blocking = Math.ceil(votes.members / 2)
  return Math.max(from, expiries.sort((a, b) => b - a)[blocking - 1] ?? from)
}

/**
 * The watchdog sends its next renewal within a third of the TTL, and the reply reveals the removal. A lease without a
 * watchdog, or one whose renewals cannot get through, lasts until its deadline.
 */
function noticedBy(story: Story, hold: Hold, theft: Span): number {
  const { tenure, process } = hold
  const ttlMs = longestTtlOf(hold)
  const deadline = theft.to + ttlMs
  if (!tenure.watched) return deadline
  // The watchdog starts when the grant arrives, which may be after the removal.
  const start = Math.max(theft.to, tenure.grants[0].to)
  const pauses = [...story.stalls(process), ...story.stalls('world'), ...story.slowLooks]
  const noticed = afterRunning(start + ttlMs / 3, story.terms.renewalReplyMs, pauses)
  const obstructed =
    tenure.failedRenewals.some((at) => at >= theft.from) ||
    story.outages(process).some(({ from, to }) => from <= noticed && to + RECONNECT_MS >= theft.from)
  return obstructed ? deadline : Math.min(noticed, deadline)
}

/**
 * Returns the excuses that a failover gives. The failover disconnects the holder, so only its deadline limits
 * them.
 */
function afterRollback(story: Story, hold: Hold, rollback: Rollback): Excuse[] {
  const rest = { to: rollback.to + longestTtlOf(hold), lostAt: rollback.to, permits: hold.fields.length }
  const why = whyGrantLost(story, hold.tenure.grants[0], rollback)
  const from = why === undefined ? expiryWithoutRenewals(story, hold, rollback) : rollback.takeoverAt
  if (from >= rest.to || isRenewedAfter(story, hold, rollback)) return []
  return [{ ...rest, from, why: why ?? (rollback.why === 'other' ? 'renewals' : rollback.why) }]
}

/**
 * Returns when the key expires if the rollback lost a renewal or nested entry: at the last deadline confirmed
 * before the rollback. Returns `Infinity` if the rollback contains neither.
 */
function expiryWithoutRenewals(story: Story, hold: Hold, rollback: Rollback): number {
  const { renewals, grants } = hold.tenure
  const since = rollback.from - LAG_MS
  const first = renewals.find(({ at }) => at >= since)
  if (first === undefined || first.at > recordingTime(story, hold, rollback)) return Infinity
  const kept = renewals.filter(({ at }) => at < since).map(({ until }) => until)
  return Math.max(rollback.takeoverAt, grants[0].until, ...kept)
}

/** Whether the new primary renewed the hold, which proves that it had the key. */
function isRenewedAfter(story: Story, hold: Hold, rollback: Rollback): boolean {
  const ttlMs = longestTtlOf(hold)
  const later = story.rollbacksOf(hold.lock).filter(({ to }) => to >= rollback.to)
  return hold.tenure.renewals.some(({ at, until }) => {
    const sent = { from: until - ttlMs, to: at }
    return sent.from > rollback.to && !later.some(({ from, to }) => meets({ from: from - LAG_MS, to }, sent))
  })
}

/** Returns the time by which the holder has recorded every reply that was sent before the rollback ended. */
function recordingTime(story: Story, { process }: Hold, { to }: Rollback): number {
  const stall = story
    .stalls(process)
    .filter(({ from }) => from <= to + IN_FLIGHT_MS)
    .at(-1)
  return Math.max(to, stall?.to ?? to) + IN_FLIGHT_MS
}

/**
 * Returns the time from which a new primary may repeat a token that this owner received up to `at`, because the
 * failover lost that grant, or `Infinity`. Nothing else can repeat a token: the run restores the counters that
 * it removes.
 */
export function tokenLostAt(story: Story, hold: Hold, at: number = Infinity): number {
  const [first, ...nested] = hold.tenure.grants
  const losses = story.rollbacksOf(hold.lock).filter((rollback) => {
    const isLost = (grant: Grant): boolean =>
      grant.to <= at && whyGrantLost(story, grant, rollback) !== undefined
    // A renewal proves that the first grant survived, but not that a nested one did.
    return nested.some(isLost) || (isLost(first) && !isRenewedAfter(story, hold, rollback))
  })
  return Math.min(...losses.map(({ takeoverAt }) => takeoverAt))
}

/** Returns why the rollback may have lost this grant, or undefined if the new primary must have it. */
function whyGrantLost(story: Story, grant: Grant, rollback: Rollback): Cause | undefined {
  const { hold } = grant.attempt
  if (hold === undefined || !meets(grant, { from: rollback.from - LAG_MS, to: rollback.to })) return undefined
  const confirmation = confirmationOf(story, hold)
  // A grant with too few confirmations is a finding, and one that all replicas confirmed is on the promoted one.
  if (confirmation === 'short') return undefined
  const mayBeMissing = confirmation === 'alone' || confirmation < (story.terms.replicas ?? 0)
  if (mayBeMissing && EXPECTED[rollback.why].ofGrants && grant.to >= rollback.from) return rollback.why
  // The grant waited for no replica although some may have reconnected, so it is no safer than a renewal.
  return confirmation === 'alone' && story.terms.acks !== undefined ? 'uncounted' : undefined
}

function longestTtlOf({ tenure }: Hold): number {
  return Math.max(...tenure.ttls)
}
