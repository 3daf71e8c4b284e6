/**
 * Workload and checker for wake-up notifications. Two callers on separate instances share a private lock, so
 * only the release notification can wake the waiter. On a contended lock, other callers would hide a lost
 * notification.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast } from '../../src/index.ts'
import { lossesOf } from '../checks/data-loss.ts'
import type { Finding } from '../checks/findings.ts'
import type { HandOverEvent } from '../history/events.ts'
import { lengthOutside, intersects } from '../history/intervals.ts'
import { now } from '../history/journal.ts'
import type { Random } from '../random.ts'
import type { History } from '../history/history.ts'
import type { LockKind } from './lock-specs.ts'
import { accessModesOf, type AccessMode } from '../worker/access-modes.ts'

/** The name prefix of the locks that test whether a release wakes a waiter. */
export const HAND_OVER_PREFIX = 'handed on by '

/** The kinds of lock whose waiters sleep until they are notified. */
const NOTIFIED_KINDS: readonly LockKind[] = ['lock', 'fair', 'fenced', 'read-write', 'permits']
const KINDS_WITH_COUNTERS: ReadonlySet<LockKind> = new Set(['fenced', 'permits'])
const LEASE_MS = 10_000
const WAITER_TIMEOUT_MS = 5_000
/** The waiter's poll interval. It exceeds `WAITER_TIMEOUT_MS`, so a poll cannot hide a lost notification. */
const POLL_INTERVAL_MS = 20_000
/**
 * The longest time for which the first caller holds the lock. A short random hold makes the release race with
 * each step of the waiter: its first attempt, its subscription and its sleep.
 */
const MAX_HOLD_MS = 8
const MAX_WAKEUP_DELAY_MS = 2_000
/** A longer preparation may hide a restart after the waiter's first grant, whose pause would outlast `RECOVERY_MS`. */
const MAX_PREPARATION_MS = 1_000
/** The name of the fault that drops release notifications for good, so that waiters find out only by polling. */
export const LOST_NOTIFICATIONS_FAULT_NAME = 'notifications lost'
/** Subscriptions are restored within this time after a fault. */
const RECOVERY_MS = 2_000

/**
 * The parameters of one test in which a holder releases a lock to a waiter. The two use separate Holdfast
 * instances in one process. `workerName` and the test's number (`round`) make the lock name unique.
 */
export interface HandOverPair {
  readonly holder: Holdfast
  readonly waiter: Holdfast
  readonly workerName: string
  readonly round: number
  /** The store has no notifications, so the waiter polls at its default interval. */
  readonly polls: boolean
}

/**
 * Runs one hand-over test, in which one caller releases a lock while another waits for it. Returns undefined
 * if a call failed, or if the holder lost its lease before releasing it.
 */
export async function handOverRound(
  participants: HandOverPair,
  random: Random,
): Promise<HandOverEvent | undefined> {
  const kind = random.pick(NOTIFIED_KINDS)
  // Use a new lock name for each test, because the waiter may still be subscribed to the previous name.
  // Fenced locks and semaphores reuse one name, because each new name would leave a permanent counter on the
  // server.
  const roundSuffix = KINDS_WITH_COUNTERS.has(kind) ? '' : `#${String(participants.round)}`
  const lock = `${HAND_OVER_PREFIX}${participants.workerName}${roundSuffix}: ${kind}`
  const holderMode = exclusiveMode(accessModesOf(participants.holder, { kind, name: lock }, []))
  const waiterMode = random.pick(accessModesOf(participants.waiter, { kind, name: lock }, []))
  const startedAt = now()
  const abortController = new AbortController()
  try {
    const options = { waitTime: LEASE_MS, leaseTime: LEASE_MS }
    // An instance's first grant from a restarted server pauses, which must not count as a missed notification.
    const firstLease = await waiterMode.acquirer.acquire(options)
    const firstGrantAt = now()
    await firstLease.release()
    const lease = await holderMode.acquirer.acquire(options)
    if (now() - firstGrantAt > MAX_PREPARATION_MS) {
      await lease.release()
      return undefined
    }
    const waiterGrant = waitForGrant(
      waiterMode,
      participants.polls ? undefined : POLL_INTERVAL_MS,
      abortController.signal,
    )
    // Avoid an unhandled rejection if the waiter fails while the release is still pending.
    waiterGrant.catch(() => undefined)
    await sleep(random.between(0, MAX_HOLD_MS))
    const releasedAt = now()
    const outcome = await lease.release()
    const grantedAt = await waiterGrant
    return outcome === 'released' ? { is: 'handed', lock, from: startedAt, releasedAt, grantedAt } : undefined
  } catch {
    abortController.abort()
    return undefined
  }
}

/** Returns the first access mode that excludes all other callers. */
function exclusiveMode(modes: readonly AccessMode[]): AccessMode {
  const mode = modes.find(({ exclusive }) => exclusive)
  if (mode === undefined) throw new Error('the lock has no exclusive access mode')
  return mode
}

/** Waits for the lock and releases it. Returns the time of the grant, or null on timeout. */
async function waitForGrant(
  { acquirer }: AccessMode,
  pollInterval: number | undefined,
  signal: AbortSignal,
): Promise<number | null> {
  const options = { waitTime: WAITER_TIMEOUT_MS, leaseTime: LEASE_MS, pollInterval, signal }
  const lease = await acquirer.tryAcquire(options)
  const grantedAt = now()
  await lease?.release()
  return lease === null ? null : grantedAt
}

/** Returns how long the waiter waited after the release, excluding faults and the recovery from them. */
function unexplainedDelayMs(history: History, { process, releasedAt, grantedAt, t }: HandOver): number {
  const isNotificationLost = history
    .faultsOn(process)
    .some(
      ({ fault, from, to }) =>
        fault === LOST_NOTIFICATIONS_FAULT_NAME && from <= releasedAt && releasedAt <= to,
    )
  if (isNotificationLost) return 0
  const span = { from: releasedAt, to: grantedAt ?? t }
  const disruptions = history.disruptions(process).map(({ from, to }) => ({ from, to: to + RECOVERY_MS }))
  return lengthOutside(span, disruptions)
}

type HandOver = History['handOvers'][number]

/** Reports waiters that were not woken promptly by a release. */
export function checkHandOvers(history: History): Finding[] {
  return history.handOvers.flatMap((handOver) => {
    const delayMs = unexplainedDelayMs(history, handOver)
    const { lock, from, t: at } = handOver
    if (delayMs <= MAX_WAKEUP_DELAY_MS) return []
    const span = { from, to: at }
    const losses = [
      ...lossesOf(history, lock, span),
      ...history.undoneReleases.filter((rollback) => intersects(rollback, span)),
    ]
    // Do not report a late wake-up if the server lost data, which may have undone the release. Still report
    // it if the waiter's delay had exceeded the limit before the data loss began.
    if (
      losses.some(
        (loss) => unexplainedDelayMs(history, { ...handOver, grantedAt: loss.from }) <= MAX_WAKEUP_DELAY_MS,
      )
    )
      return []
    const message = `'${lock}' was released, but its waiter was not granted the lock for ${delayMs.toFixed(0)} ms`
    return [{ check: 'wakeup', lock: undefined, at, message, calls: [], ms: delayMs }]
  })
}
