/**
 * Checks that nothing is left behind: owner IDs that no caller holds, re-entry counts that are too high,
 * workers that did not exit cleanly, and Redis keys that remain after the run.
 */
import type { Finding } from './findings.ts'
import type { RemainingKey } from '../history/events.ts'
import { UNLEASED_PREFIX } from '../workloads/unleased-permits.ts'
import { HAND_OVER_PREFIX } from '../workloads/hand-overs.ts'
import { IDLE_PREFIX } from '../workloads/idle-leases.ts'
import { LATCH_PREFIX } from '../workloads/latches.ts'
import { SpanIndex, isLongStall, intersects, type Span } from '../history/intervals.ts'
import { wasRestored } from './restored-queue-entries.ts'
import { GLIDE_TIMEOUT_MS } from '../worker/protocol.ts'
import { REPLICATION_LAG_MS } from './causes.ts'
import type { Attempt, Hold, Snapshot, History } from '../history/history.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

/**
 * How long an owner ID may stay on the server after its call has ended. If a fault disrupted the worker, the
 * time is counted from the recovery instead.
 */
const MAX_RELEASE_DELAY_MS = 2_500
/** Commands may fail for this long after a fault, until the client has reconnected. */
const RECOVERY_MS = 1_000
/** A timer may fire this much early. */
const TIMER_TOLERANCE_MS = 1
/**
 * When a snapshot shows a permit that no caller holds, the checker looks for the acquire call that created
 * the permit. It searches this far back from the first such snapshot.
 */
const PERMIT_LOOKBACK_MS = 6_000

/**
 * The time span in which server snapshots showed one owner or permit, either as a holder or as a queued
 * waiter.
 */
interface OwnerSighting extends Span {
  readonly field: string
  readonly lock: string
  readonly queued: boolean
  /** The time of the lock's last snapshot before the first one that showed the owner. */
  readonly absentAt: number
}

function queueEntryOf({ lock, field: owner }: OwnerSighting, { from, to }: Span) {
  return { lock, owner, from, to }
}

/** The worker process and the calls that are responsible for an owner or permit seen on the server. */
interface ResponsibleWorker {
  readonly process: string
  /** The latest time at which the server may still show the owner. */
  readonly limit: number
  readonly state: string
  readonly calls: readonly Attempt[]
}

/**
 * Reports a violation for each owner ID that stayed on the server for too long while no caller held the lock
 * under that ID.
 */
export function checkOrphanedOwners(history: History): Finding[] {
  const findResponsibleWorker = createWorkerLookup(history)
  return findOwnerSightings(history.snapshots).flatMap((sighting) => {
    const responsibleWorker = findResponsibleWorker(sighting)
    if (responsibleWorker === undefined) return []
    const { process, limit, state, calls } = responsibleWorker
    const overdueMs = sighting.to - limit
    if (overdueMs <= 0) return []
    const queueLabel = sighting.queued ? 'in the queue ' : ''
    const message = `${sighting.field} of worker ${process} ${state}, but the server showed it ${queueLabel}${overdueMs.toFixed(0)} ms too long`
    const lock = sighting.lock
    return [
      {
        check: 'ghost' as const,
        lock,
        at: sighting.to,
        message,
        ms: overdueMs,
        calls: calls.map(({ call }) => call),
      },
    ]
  })
}

/**
 * Returns, for each owner ID, the time span from the first to the last server snapshot that showed it. Two
 * kinds of entry are ignored: the placeholder owner that enforces `minHold`, and expired readers. An expired
 * reader stays in the lock's hash with a count of 0 until the last reader releases.
 */
function findOwnerSightings(snapshots: readonly Snapshot[]): OwnerSighting[] {
  const sightingsByKey = new Map<string, OwnerSighting>()
  const lastSnapshotTimes = new Map<string, number>()
  for (const { holders, queue, lock, from, to } of snapshots) {
    const owners = [
      ...holders.filter(({ count }) => count > 0).map(({ field }) => ({ field, queued: false })),
      ...queue.map((field) => ({ field, queued: true })),
    ]
    for (const { field, queued } of owners) {
      if (/:00?$/.test(field)) continue
      const key = `${lock} ${field} ${String(queued)}`
      const first = sightingsByKey.get(key) ?? { from: to, absentAt: lastSnapshotTimes.get(lock) ?? to }
      sightingsByKey.set(key, { ...first, field, queued, lock, to: from })
    }
    lastSnapshotTimes.set(lock, from)
  }
  return [...sightingsByKey.values()]
}

function createWorkerLookup(history: History): (sighting: OwnerSighting) => ResponsibleWorker | undefined {
  const processByClientId = new Map(history.holds.map(({ owner, process }) => [clientIdOf(owner), process]))
  const ownerCalls = callsByOwner(history)
  const attempts = indexAttempts(history)
  return (sighting) => {
    const lockAttempts = attempts.get(sighting.lock) ?? new SpanIndex<Attempt>([], spanOf, 0)
    const callsOfOwner = ownerCalls.get(`${sighting.lock} ${sighting.field}`)
    if (callsOfOwner !== undefined) {
      const { process, calls } = callsOfOwner
      const lastGrantedAt = Math.max(...calls.map(({ hold }) => hold?.grantedAt ?? 0))
      // The server removes an owner from the lock's queue when that owner first acquires the lock, so use the
      // time of the first acquisition. Later acquisitions with the same owner ID do not change the queue.
      const dequeueSpan = calls[0]?.hold?.ownership.grants[0] ?? { from: lastGrantedAt, to: lastGrantedAt }
      if (sighting.queued && wasRestored(history, queueEntryOf(sighting, dequeueSpan))) return undefined
      return sighting.queued
        ? {
            process,
            calls,
            state: 'was granted',
            limit: releaseDeadline(history, sighting, { process, endedAt: lastGrantedAt }),
          }
        : {
            process,
            calls,
            state: 'had released the lock',
            limit: deadlineAfterRelease(history, lockAttempts, { sighting, tenure: callsOfOwner }),
          }
    }
    // Owner IDs start with a client ID and a colon. Permit IDs do not, so they cannot be mapped to a process.
    const isPermit = !sighting.field.includes(':')
    const process = isPermit ? undefined : processByClientId.get(clientIdOf(sighting.field))
    const state = 'never had a lease'
    const absentAt = lastAbsence(history, sighting)
    if (
      sighting.queued &&
      wasRestored(
        history,
        queueEntryOf(sighting, giveUpSpan(lockAttempts, { ...sighting, absentAt }, process)),
      )
    )
      return undefined
    if (process !== undefined)
      return {
        process,
        calls: [],
        state,
        limit: deadlineAfterCall(history, lockAttempts, { sighting, process }),
      }
    return isPermit ? findWorkerForPermit(history, lockAttempts, sighting) : undefined
  }
}

/**
 * Returns the last time before a sighting at which the owner is known to have been absent. A snapshot during lost
 * writes does not count, because the owner's removal may be one of them.
 */
function lastAbsence(history: History, { lock, absentAt }: OwnerSighting): number {
  const lostFromTimes = history
    .rollbacksOf(lock)
    .filter(({ to }) => to >= absentAt)
    .map(({ from }) => from - REPLICATION_LAG_MS)
  return Math.min(absentAt, ...lostFromTimes)
}

/**
 * Returns the span in which the waiter behind a queue entry may have given up. It can start before the first
 * sighting, because no snapshots are taken while the primary is down.
 */
function giveUpSpan(
  attempts: SpanIndex<Attempt>,
  { absentAt, from, to }: OwnerSighting,
  process: string | undefined,
): Span {
  const giveUpTimes = attempts
    .during({ from: absentAt, to: from })
    .filter((attempt) => attempt.process === process && attempt.hold === undefined)
    .map(({ endedAt = Infinity }) => endedAt)
  return { from: Math.min(from, ...giveUpTimes), to }
}

function findWorkerForPermit(
  history: History,
  attempts: SpanIndex<Attempt>,
  sighting: OwnerSighting,
): ResponsibleWorker | undefined {
  const { from } = sighting
  const recentAttempts = attempts.during({ from: from - PERMIT_LOOKBACK_MS, to: from })
  const deadlines = [...new Set(recentAttempts.map(({ process }) => process))].map((process) =>
    deadlineAfterCall(history, attempts, { sighting, process }),
  )
  if (deadlines.length === 0) return undefined
  return { process: 'unknown', calls: [], state: 'never had a lease', limit: Math.max(...deadlines) }
}

/** Indexes the calls by lock. A multi-lock's call is also listed under each member. */
function indexAttempts(history: History): Map<string, SpanIndex<Attempt>> {
  const attemptsByLock = new Map<string, Attempt[]>()
  for (const attempt of history.attempts.values()) {
    const members = history.spec(attempt.lock)?.members ?? []
    for (const lock of [attempt.lock, ...members.map(({ name }) => name)]) {
      const existingAttempts = attemptsByLock.get(lock)
      if (existingAttempts === undefined) attemptsByLock.set(lock, [attempt])
      else existingAttempts.push(attempt)
    }
  }
  return new Map([...attemptsByLock].map(([lock, list]) => [lock, new SpanIndex(list, spanOf, history.end)]))
}

function spanOf({ invokedAt, endedAt = Infinity }: Attempt): Span {
  return { from: invokedAt, to: endedAt }
}

/**
 * Returns the latest time at which the server may still show the owner ID of an acquire call that failed or
 * was cancelled.
 */
function deadlineAfterCall(
  history: History,
  attempts: SpanIndex<Attempt>,
  { sighting, process }: { readonly sighting: OwnerSighting; readonly process: string },
): number {
  const callEndTimes = attempts
    .during({ from: sighting.from, to: sighting.from })
    .filter((attempt) => attempt.process === process)
    .map(({ endedAt = Infinity }) => endedAt)
  return releaseDeadline(history, sighting, { process, endedAt: Math.max(sighting.from, ...callEndTimes) })
}

/** Returns the latest time at which an owner may still be on the server after its last release. */
function deadlineAfterRelease(
  history: History,
  attempts: SpanIndex<Attempt>,
  { sighting, tenure }: { readonly sighting: OwnerSighting; readonly tenure: OwnerCalls },
): number {
  const { process, calls } = tenure
  const callEndTimes = calls.map((call) => callSpan(call).to)
  const endedAt = Math.max(...callEndTimes)
  const lastCall = calls[callEndTimes.indexOf(endedAt)]
  if (endedAt === Infinity || calls.some(({ keeps }) => keeps)) return Infinity
  const mayBeRolledBack = [...history.rollbacksOf(sighting.lock), ...history.undoneReleases].some(
    ({ from, to }) => from - REPLICATION_LAG_MS <= endedAt && endedAt <= to + RECOVERY_MS,
  )
  const hold = lastCall?.hold
  if (hold?.released?.outcome === 'released' && !mayBeRolledBack && !mayHaveLocalHandOver(attempts, hold))
    return endedAt
  return releaseDeadline(history, sighting, { process, endedAt })
}

/**
 * Returns whether the holder may have passed the lock to a waiter in the same process just as that waiter
 * gave up. In that case, the library releases the lock on the server slightly later than usual.
 */
function mayHaveLocalHandOver(
  attempts: SpanIndex<Attempt>,
  { process, lock, releaseAt, released }: Hold,
): boolean {
  if (releaseAt === undefined || released === undefined) return false
  return attempts
    .during({ from: releaseAt, to: released.at })
    .some((attempt) => attempt.process === process && attempt.lock === lock && attempt.hold === undefined)
}

function releaseDeadline(
  history: History,
  sighting: OwnerSighting,
  { process, endedAt }: { readonly process: string; readonly endedAt: number },
): number {
  const exit = history.exits.get(process)
  // A worker that has exited cannot release its lock, so its owner ID stays on the server until the TTL
  // expires.
  if (exit !== undefined && exit.at <= sighting.to) return Infinity
  const recoveryTimes = history
    .disruptions(process)
    .filter(({ from }) => from <= sighting.to)
    .map(({ to }) => to + RECOVERY_MS)
  // If a failover lost the release, the owner ID stays on the server until the TTL expires. That failover can
  // happen any time after the call ended, long before a snapshot first shows the owner ID.
  const lookbackStart = Math.min(sighting.from, endedAt)
  const restoredKeyExpiries = [...history.rollbacksOf(sighting.lock), ...history.undoneReleases]
    .filter(({ from, to }) => from <= sighting.to && to >= lookbackStart)
    .map(({ to }) => to + history.config.longestTtlMs)
  return Math.max(Math.max(endedAt, ...recoveryTimes) + MAX_RELEASE_DELAY_MS, ...restoredKeyExpiries)
}

/** Returns the client ID, the prefix that all owners of one process share. */
function clientIdOf(owner: string): string {
  return owner.slice(0, Math.max(0, owner.indexOf(':')))
}

/** Checks the server's re-entry counts against the nested calls that the worker recorded. */
export function checkHoldCounts(history: History): Finding[] {
  const callsOfOwners = callsByOwner(history)
  return history.snapshots.flatMap((snapshot) =>
    snapshot.holders.flatMap(({ field, count }) => {
      const ownerCalls = count <= 1 ? undefined : callsOfOwners.get(`${snapshot.lock} ${field}`)
      if (ownerCalls === undefined || count <= maxHoldCount(history, ownerCalls, snapshot)) return []
      const message = `the server counts ${String(count)} holds of ${field}, more than its worker recorded`
      const calls = ownerCalls.calls.map(({ call }) => call)
      return [{ check: 'count' as const, lock: snapshot.lock, at: snapshot.from, message, calls }]
    }),
  )
}

/** All acquire calls that used the same owner ID on one lock, and the worker process that made them. */
interface OwnerCalls {
  readonly process: string
  readonly calls: readonly Attempt[]
}

function callsByOwner(history: History): Map<string, OwnerCalls> {
  const attemptsByOwner = new Map<string, Attempt[]>()
  for (const attempt of history.attempts.values()) {
    for (const field of holderFieldsOf(history, attempt)) {
      const key = `${attempt.lock} ${field}`
      const existingAttempts = attemptsByOwner.get(key)
      if (existingAttempts === undefined) attemptsByOwner.set(key, [attempt])
      else existingAttempts.push(attempt)
    }
  }
  const entries = [...attemptsByOwner].map(([owner, list]) => [
    owner,
    { process: list[0]?.process ?? '', calls: list },
  ])
  return new Map(entries as [string, OwnerCalls][])
}

/**
 * Returns the owner IDs or permit IDs that an acquire call may have written to the server. A re-entrant call
 * that failed may still have incremented the hold count under the outer call's owner ID.
 */
function holderFieldsOf(history: History, { hold, parent, lock, side }: Attempt): readonly string[] {
  if (hold !== undefined) return hold.fields
  const parentAttempt = parent === undefined ? undefined : history.attempts.get(parent)
  return parentAttempt?.lock === lock && parentAttempt.side === side ? (parentAttempt.hold?.fields ?? []) : []
}

/**
 * Returns the highest re-entry count that the server may show for an owner. Normally that is the number of
 * the owner's active calls. After a fault or a timeout, the library may not know whether a re-entrant command
 * ran, and stops updating the count until the last release. A lost lease is not counted down either, but
 * removed as a whole in the background. The limit is then the deepest nesting that the owner reached.
 */
function maxHoldCount(history: History, ownerCalls: OwnerCalls, snapshot: Snapshot): number {
  const { process, calls } = ownerCalls
  const firstInvokedAt = Math.min(...calls.map(({ invokedAt }) => invokedAt))
  const disruptions = [...history.faultsOn(process), ...history.stalls(process).filter(isLongStall)]
  const wasDisrupted =
    disruptions.some(({ from, to }) => from <= snapshot.to && to + RECOVERY_MS >= firstInvokedAt) ||
    timedOutCommands(history, ownerCalls).some(({ from }) => from <= snapshot.to) ||
    calls.some(({ hold }) => hold?.lost !== undefined && hold.lost.at <= snapshot.to)
  const countActiveCalls = (span: Span): number =>
    calls.filter((call) => intersects(callSpan(call), span)).length
  if (!wasDisrupted) return countActiveCalls(snapshot)
  return Math.max(...calls.map(({ invokedAt }) => countActiveCalls({ from: invokedAt, to: invokedAt })))
}

/**
 * Returns the time spans of nested acquires and releases that timed out. A busy machine can cause such
 * timeouts without a fault. The outermost call is excluded, because most of its time is spent waiting for the
 * lock.
 */
function timedOutCommands(history: History, { process, calls }: OwnerCalls): Span[] {
  const isGlide = history.clientByProcess.get(process) === 'valkey-glide'
  const timeoutMs = isGlide ? GLIDE_TIMEOUT_MS : history.config.commandTimeoutMs
  return calls
    .filter(({ parent }) => calls.some(({ call }) => call === parent))
    .flatMap(({ invokedAt, endedAt = history.end, hold }) => [
      { from: invokedAt, to: endedAt },
      { from: hold?.releaseAt ?? Infinity, to: hold?.released?.at ?? history.end },
    ])
    .filter(({ from, to }) => to - from >= timeoutMs - TIMER_TOLERANCE_MS)
}

/** Returns the span from the call until it failed or its release completed. */
function callSpan({ invokedAt, endedAt, hold }: Attempt): Span {
  return { from: invokedAt, to: (hold === undefined ? endedAt : releaseCompletedAt(hold)) ?? Infinity }
}

function releaseCompletedAt({ released }: Hold): number | undefined {
  return released?.at
}

export function checkExits(history: History): Finding[] {
  const uncleanExits = [...history.exits]
    .filter(([, { killed }]) => !killed)
    .flatMap(([process, { at, how }]) => {
      const pendingCount = history.pendingAtExit.get(process)
      if (how === 'exit 0' && pendingCount === 0) return []
      const message =
        pendingCount === undefined || pendingCount === 0
          ? `worker ${process} terminated with ${how}`
          : `worker ${process} exited with ${String(pendingCount)} holds, waiters or commands pending`
      return [{ check: 'exit' as const, lock: undefined, at, message, calls: [] }]
    })
  const hungWorkers = (history.drain?.who ?? []).filter(
    (process) => history.exits.get(process)?.killed !== false,
  )
  return [
    ...uncleanExits,
    ...hungWorkers.map((process) => ({
      check: 'exit' as const,
      lock: undefined,
      at: history.end,
      calls: [],
      message: `worker ${process} did not exit by itself`,
    })),
  ]
}

export function checkRemainingKeys(history: History): Finding[] {
  const { remains, config } = history
  if (remains === undefined) return []
  const createFinding = (message: string): Finding => ({
    check: 'remains',
    lock: undefined,
    at: remains.t,
    message,
    calls: [],
  })
  return [
    ...remains.keys
      .filter((remainingKey) => !mayRemain(config.locks, remainingKey))
      .map((remainingKey) => createFinding(describeKey(remainingKey))),
    ...remains.channels.map((channel) => createFinding(`a subscription to ${channel}`)),
  ]
}

function describeKey({ key, ttlMs, value }: RemainingKey): string {
  const details = [ttlMs < 0 ? 'without a TTL' : '', value === undefined ? '' : `with the value ${value}`]
  return ['key', key, ...details.filter((detail) => detail !== '')].join(' ')
}

/**
 * Returns whether a Redis key is allowed to exist after the test run. Allowed keys include fencing token
 * counters, semaphores with all permits available, and records of past releases (tombstones) that have a TTL.
 */
export function mayRemain(locks: readonly LockSpec[], { key, ttlMs, value }: RemainingKey): boolean {
  // A reservation expires within seconds, so it must be gone by now, unless it is a pause and reserves nothing.
  // Test for it first, because the rule for tombstones below would also match its name.
  if (key.endsWith(':reservation')) return ttlMs >= 0 && value?.split(' ')[1] === '0'
  // A latch's own key may remain, even without a TTL, because a killed worker cannot delete it. Other keys of
  // latches, and those of semaphores without leases and idle locks, may remain only if they have a TTL.
  if (key.startsWith(LATCH_PREFIX)) return true
  if (
    [LATCH_PREFIX, UNLEASED_PREFIX, IDLE_PREFIX].some(
      (prefix) => key.startsWith(prefix) || key.includes(`{${prefix}`),
    ) &&
    ttlMs >= 0
  )
    return true
  // A killed worker leaves behind the key that describes its process. That key is allowed only if it has a
  // TTL.
  if (key.startsWith('holdfast_process:')) return ttlMs >= 0
  // The workload that tests wake-up notifications uses fenced locks and semaphores. Their counter keys never
  // expire, so they may remain.
  if (key.startsWith(HAND_OVER_PREFIX) || key.includes(`{${HAND_OVER_PREFIX}`)) return true
  return locks.some(({ name, kind, permits }) => {
    if (kind === 'permits' && key === name) return ttlMs < 0 && value === String(permits)
    if (kind === 'permits' && key === `holdfast_request:{${name}}:option`) return ttlMs < 0
    if (kind === 'fenced' && key === `redisson_lock_token:{${name}}`) return ttlMs < 0
    const tombstonePrefix = kind === 'mutex' ? 'holdfast_mutex_tombstone' : 'redisson_unlock_latch'
    return key.startsWith(`${tombstonePrefix}:{${name}}:`) && ttlMs >= 0
  })
}
