/** The checker: pure functions from a recorded history to findings. */
import { checkUnleasedPermits } from '../workloads/unleased-permits.ts'
import { checkCanary, checkUpdates } from './canary.ts'
import { checkConfirmations } from './confirmations.ts'
import type { Check, Finding } from './findings.ts'
import { checkFence, checkTokens } from './fencing.ts'
import { checkSharedLatches, checkSharedSemaphores } from '../workloads/shared-objects.ts'
import { checkHandOvers } from '../workloads/hand-overs.ts'
import type { Entry, Holder } from '../history/events.ts'
import { checkIdleLeases } from '../workloads/idle-leases.ts'
import { checkLatches } from '../workloads/latches.ts'
import { checkWatchdogExpiry, checkLossSignalTiming } from './expiry.ts'
import { checkFinalRound, checkRegrant, checkWaiting } from './liveness.ts'
import { checkEvictionGate, checkRestartPause } from './lost-locks.ts'
import { checkOverlap, checkRevival, checkServerState, checkStolenLeases } from './mutual-exclusion.ts'
import { checkFairOrder } from './fair-order.ts'
import { checkStarvation, countWriterWaits } from './starvation.ts'
import { checkTakeover } from './takeover.ts'
import type { History } from '../history/history.ts'
import { starvationBoundedLocks, pollableLocks, type LockKind } from '../workloads/lock-specs.ts'
import { checkHoldCounts, checkExits, checkOrphanedOwners, checkRemainingKeys } from './leftovers.ts'

/**
 * The minimum number of operations for each workload. With fewer operations, passing the checks means little.
 */
const MIN_OPERATIONS_PER_WORKLOAD = 20
/**
 * When a violation is found, the surrounding events are printed. The next three constants limit how far back
 * and forward this excerpt reaches, and how many lock events it contains.
 */
const EXCERPT_BEFORE_MS = 1_500
const EXCERPT_AFTER_MS = 100
const MAX_EXCERPT_LOCK_EVENTS = 40

/** The checks that can run while the history is still being recorded. */
const PARTIAL_HISTORY_CHECKS: Readonly<Partial<Record<Check, (history: History) => Finding[]>>> = {
  overlap: checkOverlap,
  server: checkServerState,
  confirmed: checkConfirmations,
  restart: checkRestartPause,
  eviction: checkEvictionGate,
  idle: checkIdleLeases,
  theft: checkStolenLeases,
  revival: checkRevival,
  canary: checkCanary,
  update: checkUpdates,
  token: checkTokens,
  fence: checkFence,
  order: checkFairOrder,
  starvation: checkStarvation,
  latch: (history) => [...checkLatches(history), ...checkSharedLatches(history)],
  unleased: (history) => [...checkUnleasedPermits(history), ...checkSharedSemaphores(history)],
  wakeup: checkHandOvers,
  kept: checkWatchdogExpiry,
  regrant: checkRegrant,
  takeover: checkTakeover,
  ghost: checkOrphanedOwners,
  count: checkHoldCounts,
}

const ALL_CHECKS: Readonly<Record<Check, (history: History) => Finding[]>> = {
  overlap: checkOverlap,
  server: checkServerState,
  confirmed: checkConfirmations,
  restart: checkRestartPause,
  eviction: checkEvictionGate,
  idle: checkIdleLeases,
  theft: checkStolenLeases,
  revival: checkRevival,
  canary: checkCanary,
  update: checkUpdates,
  token: checkTokens,
  fence: checkFence,
  order: checkFairOrder,
  starvation: checkStarvation,
  latch: (history) => [...checkLatches(history), ...checkSharedLatches(history)],
  unleased: (history) => [...checkUnleasedPermits(history), ...checkSharedSemaphores(history)],
  wakeup: checkHandOvers,
  lateness: checkLossSignalTiming,
  kept: checkWatchdogExpiry,
  regrant: checkRegrant,
  takeover: checkTakeover,
  waiting: checkWaiting,
  final: checkFinalRound,
  ghost: checkOrphanedOwners,
  count: checkHoldCounts,
  exit: checkExits,
  remains: checkRemainingKeys,
  coverage: checkCoverage,
}

/** Returns the findings in a history that is still being recorded. */
export function checkPartialHistory(history: History): Finding[] {
  return Object.values(PARTIAL_HISTORY_CHECKS).flatMap((check) => check(history))
}

/** Returns the findings in a complete history. */
export function checkHistory(history: History): Finding[] {
  return Object.values(ALL_CHECKS).flatMap((check) => check(history))
}

/** Returns the checks that do not apply to a run with this configuration and these faults. */
export function inapplicableChecks({ config, restarts, evictions, idleLeases }: History): Check[] {
  const { locks, acks, hasUnleasedPermits = true, counts = true, releasesOnExit = false } = config
  const hasLockKind = (kind: LockKind): boolean => locks.some((lock) => lock.kind === kind)
  const hasPollableLocks = pollableLocks(locks).length > 0
  const isApplicableByCheck: Partial<Record<Check, boolean>> = {
    server: hasPollableLocks,
    confirmed: acks !== undefined,
    restart: hasPollableLocks && restarts.length > 0,
    eviction: hasPollableLocks && evictions.length > 0,
    idle: idleLeases.length > 0,
    token: hasLockKind('fenced'),
    fence: hasLockKind('fenced'),
    order: hasLockKind('fair'),
    starvation: starvationBoundedLocks(locks).length > 0,
    unleased: hasUnleasedPermits,
    takeover: hasPollableLocks && releasesOnExit,
    ghost: hasPollableLocks,
    count: hasPollableLocks && counts,
  }
  return (Object.keys(isApplicableByCheck) as Check[]).filter((check) => isApplicableByCheck[check] === false)
}

/** Reports workloads that ran too rarely for the other checks to be meaningful. */
export function checkCoverage(history: History): Finding[] {
  const checkCount = (count: number, workloadName: string, lock?: string): Finding[] =>
    count < MIN_OPERATIONS_PER_WORKLOAD
      ? [
          {
            check: 'coverage',
            lock,
            at: history.end,
            calls: [],
            message: `${workloadName} only ${String(count)} times`,
          },
        ]
      : []
  const { hasUnleasedPermits = true, hasCalmPeriods = true } = history.config
  return [
    ...history.config.locks.flatMap(({ name }) =>
      checkCount(history.holdsOf(name).length, 'the lock was held', name),
    ),
    ...checkCount(history.latches.length, 'a latch was counted down'),
    ...(hasUnleasedPermits
      ? checkCount(history.semaphores.length, 'an unleased semaphore completed a round')
      : []),
    ...checkCount(history.handOvers.length, 'a lock was handed over'),
    ...(hasUnleasedPermits ? checkCount(totalLength(history.uses), 'a shared semaphore was used') : []),
    ...checkCount(totalLength(history.counted), 'a shared latch was counted down'),
    ...countWriterWaits(history)
      .filter(({ judged }) => hasCalmPeriods && judged === 0)
      .map(({ lock, total }): Finding => ({
        check: 'coverage',
        lock,
        at: history.end,
        calls: [],
        message: `the starvation check judged none of ${String(total)} waits of writers or large requests`,
      })),
  ]
}

function totalLength(lists: ReadonlyMap<string, readonly unknown[]>): number {
  return [...lists.values()].reduce((sum, { length }) => sum + length, 0)
}

/**
 * The types of event that concern injected faults and worker processes. They are printed with a violation
 * regardless of which lock it affects.
 */
const FAULT_EVENTS: ReadonlySet<Entry['is']> = new Set([
  'fault',
  'heal',
  'gone',
  'forced',
  'wiped',
  'restarted',
  'evicting',
  'rolled-back',
])
const LOCK_EVENTS: ReadonlySet<Entry['is']> = new Set(['granted', 'lost', 'release', 'released', 'seen'])

/**
 * Returns the events to print for a violation: the events of the calls involved, and the fault and lock
 * events around the same time. Server snapshots and lease deadlines are omitted if they have not changed.
 */
export function excerpt(history: History, { lock, at, calls }: Finding): Entry[] {
  const deduplicatedEvents = history.entries.filter(createChangeFilter())
  const callEvents = deduplicatedEvents.filter((entry) => 'call' in entry && calls.includes(entry.call))
  const excerptStartAt = Math.min(callEvents[0]?.t ?? at, at - EXCERPT_BEFORE_MS)
  const nearbyEvents = deduplicatedEvents.filter(({ t }) => t >= excerptStartAt && t <= at + EXCERPT_AFTER_MS)
  const lockEvents = nearbyEvents.filter(
    (entry) => LOCK_EVENTS.has(entry.is) && [lock, undefined].includes(lockOf(history, entry)),
  )
  const selectedEvents = new Set([
    ...callEvents,
    ...nearbyEvents.filter(({ is }) => FAULT_EVENTS.has(is)),
    ...lockEvents.slice(-MAX_EXCERPT_LOCK_EVENTS),
  ])
  return deduplicatedEvents.filter((entry) => selectedEvents.has(entry))
}

/**
 * Returns an event filter that drops a server snapshot or a lease deadline event if it only repeats the
 * previous value.
 */
function createChangeFilter(): (entry: Entry) => boolean {
  const lastFieldsByLock = new Map<string, string>()
  const deadlineByCall = new Map<string, number>()
  return (entry) => {
    if (entry.is === 'seen') {
      const previousFields = lastFieldsByLock.get(entry.lock)
      const currentFields = formatHoldersAndQueue(entry)
      lastFieldsByLock.set(entry.lock, currentFields)
      return previousFields !== currentFields
    }
    if (entry.is !== 'until' && entry.is !== 'granted') return true
    const previousDeadline = deadlineByCall.get(entry.call) ?? 0
    deadlineByCall.set(entry.call, Math.max(previousDeadline, entry.until))
    return entry.until - previousDeadline > 1
  }
}

function formatHoldersAndQueue({
  holders,
  queue = [],
}: {
  readonly holders: readonly Holder[]
  readonly queue?: readonly string[] | undefined
}): string {
  return [...holders.map(({ field }) => field), ...queue].join(' ')
}

function lockOf(history: History, entry: Entry): string | undefined {
  if ('lock' in entry) return entry.lock
  return 'call' in entry ? history.attempts.get(entry.call)?.lock : undefined
}
