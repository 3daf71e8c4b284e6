/**
 * Workloads and checkers for unleased semaphores and latches that all workers share. A killed worker's permits
 * cannot be recovered, so the workers move to new objects every few seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CountDownLatch, Holdfast } from '../../src/index.js'
import { UNLEASED_PREFIX, TOTAL_PERMITS } from './unleased-permits.js'
import { lossesOf } from '../checks/data-loss.js'
import type { Finding } from '../checks/findings.js'
import type { SharedObjectEvent } from '../history/events.js'
import { intersects, type Span } from '../history/intervals.js'
import { now } from '../history/journal.js'
import { LATCH_PREFIX } from './latches.js'
import type { Overlap } from '../checks/overlaps.js'
import type { Random } from '../random.js'
import type { History } from '../history/history.js'

/** The number of count-downs, from any workers, that opens a shared latch. */
export const SHARED_LATCH_COUNT = 12

const EPOCH_MS = 4_000
/** A latch is initialised only this early in its epoch. Later, other workers may already have opened it. */
const INITIALISE_WITHIN_MS = 300
const WAIT_MS = 1_500
const TTL_MS = 60_000

export interface SharedWorkloadContext {
  readonly holdfast: Holdfast
  readonly random: Random
  /** The longest pause between two uses of permits. */
  readonly pauseMs: number
  readonly record: (event: SharedObjectEvent) => void
  readonly isOver: () => boolean
}

/** Returns the current epoch, which is the same in all processes because they share a clock. */
function currentEpoch(): { readonly name: string; readonly ageMs: number } {
  const epoch = Math.floor(now() / EPOCH_MS)
  return { name: `all#${String(epoch)}`, ageMs: now() - epoch * EPOCH_MS }
}

/** Acquires and releases permits of the shared semaphore until the run ends. */
export async function runSharedSemaphores(workload: SharedWorkloadContext): Promise<void> {
  const { random, pauseMs, record, isOver } = workload
  while (!isOver()) {
    const request = {
      semaphore: UNLEASED_PREFIX + currentEpoch().name,
      permits: random.between(1, 2),
      invokedAt: now(),
    }
    const settled = await usePermits(workload, request).catch(() => false)
    if (!settled) record({ is: 'unsettled', ...request })
    await sleep(random.between(0, pauseMs))
  }
}

interface PermitRequest {
  readonly semaphore: string
  readonly permits: number
  /** The time just before the first command was sent. */
  readonly invokedAt: number
}

/** Acquires and releases permits once. Resolves to false if the outcome of the release is unknown. */
async function usePermits(
  { holdfast, random, record }: SharedWorkloadContext,
  request: PermitRequest,
): Promise<boolean> {
  const semaphore = holdfast.semaphore(request.semaphore)
  await semaphore.trySet(TOTAL_PERMITS, { ttl: TTL_MS })
  const grant = await semaphore.tryAcquire(request.permits, { waitTime: WAIT_MS })
  if (grant === null) return true
  // The recorded span runs from the grant to just before the release, so the server counts the permits
  // throughout.
  const from = now()
  await sleep(random.between(0, 15))
  const to = now()
  const outcome = await grant.release()
  record({ is: 'used', ...request, from, to })
  return outcome !== 'unknown'
}

/**
 * Counts down and waits on each epoch's shared latch until the run ends. The worker with `isInitialiser` set
 * initialises the latches.
 */
export async function runSharedLatches(
  workload: SharedWorkloadContext,
  isInitialiser: boolean,
): Promise<void> {
  const { holdfast, random, isOver } = workload
  let lastEpochName = ''
  while (!isOver()) {
    const { name, ageMs } = currentEpoch()
    if (name !== lastEpochName && (!isInitialiser || ageMs < INITIALISE_WITHIN_MS)) {
      lastEpochName = name
      const countDownLatch = holdfast.countDownLatch(LATCH_PREFIX + name)
      // After an error, this worker skips the latch until the next epoch.
      await (isInitialiser ? countDownLatch.trySetCount(SHARED_LATCH_COUNT) : sleep(2 * INITIALISE_WITHIN_MS))
        .then(() => countDown(workload, countDownLatch, LATCH_PREFIX + name))
        .catch(() => undefined)
    }
    await sleep(random.between(20, 100))
  }
}

/** Counts down repeatedly, so that the latch opens even if other workers are killed. */
async function countDown(
  { random, record }: SharedWorkloadContext,
  countDownLatch: CountDownLatch,
  latch: string,
): Promise<void> {
  const from = now()
  const countDownOnce = (): Promise<number> => {
    record({ is: 'counted', latch })
    return countDownLatch.countDown()
  }
  // Stop if the count is 0, which means that the latch is unset or open. Confirm a non-zero count with a
  // count-down, because a read may show a write that a failover undoes.
  if ((await countDownLatch.getCount()) === 0 || (await countDownOnce()) === 0) return
  const opened = countDownLatch.tryWait({ waitTime: EPOCH_MS }).then((isOpen) => (isOpen ? now() : undefined))
  const at = opened.catch(() => undefined)
  for (let isOpen = false; !isOpen;) {
    isOpen = (await countDownOnce()) === 0
    await sleep(random.between(0, 30))
  }
  const openedAt = await at
  if (openedAt !== undefined) record({ is: 'opened', latch, from, at: openedAt })
}

/** Returns the spans in which a shared semaphore had more permits in use than its limit. */
export function sharedExcesses(history: History): (Overlap & { readonly out: number })[] {
  return [...history.uses].flatMap(([key, uses]) => {
    const firstUse = Math.min(...uses.map(({ invokedAt }) => invokedAt))
    const changes = uses
      .flatMap(({ permits, from, to }) => [
        { t: from, by: permits },
        { t: to, by: -permits },
      ])
      .sort((a, b) => a.t - b.t || a.by - b.by)
    let out = 0
    return changes.flatMap(({ t, by }, i) => {
      out += by
      if (out <= TOTAL_PERMITS) return []
      const losses = lossesOf(history, key, { from: firstUse, to: t })
      const extraPermits = losses.reduce((sum, loss) => sum + permitsInUse(history, key, loss), 0)
      const cause = out <= TOTAL_PERMITS + extraPermits ? losses.at(-1) : undefined
      return [{ key, from: t, to: changes[i + 1]?.t ?? t, calls: [], cause, out }]
    })
  })
}

/**
 * Returns the permits that were in use during a data loss. Their release adds them to a counter that never
 * subtracted them, so the semaphore can then grant that many more.
 */
function permitsInUse(history: History, semaphore: string, loss: Span): number {
  const inUse = [
    ...(history.uses.get(semaphore) ?? []).filter(({ invokedAt, t }) =>
      intersects({ from: invokedAt, to: t }, loss),
    ),
    ...history.unsettled.filter((use) => use.semaphore === semaphore && use.invokedAt <= loss.to),
  ]
  // `inUse` includes callers that were only waiting, so cap the sum.
  return Math.min(
    TOTAL_PERMITS,
    inUse.reduce((sum, { permits }) => sum + permits, 0),
  )
}

/** Reports unexplained spans in which a shared semaphore exceeded its limit. */
export function checkSharedSemaphores(history: History): Finding[] {
  return sharedExcesses(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, out }) => {
      const message = `${String(out)} of ${String(TOTAL_PERMITS)} ${key} were in use at once`
      return { check: 'bare', lock: undefined, at, message, calls: [] }
    })
}

/**
 * Returns the spans in which a waiter had passed a shared latch before enough count-downs were sent. Each
 * span ends with the count-down that should have opened the latch, or with the last one if there were too
 * few.
 */
export function earlySharedLatches(history: History): (Overlap & { readonly counted: number })[] {
  return history.opened.flatMap(({ latch: key, from, at }) => {
    const times = history.counted.get(key) ?? []
    const counted = times.filter((t) => t <= at).length
    if (counted >= SHARED_LATCH_COUNT) return []
    const cause = lossesOf(history, key, { from, to: at }).at(-1)
    return [
      { key, from: at, to: Math.max(at, ...times.slice(0, SHARED_LATCH_COUNT)), calls: [], cause, counted },
    ]
  })
}

/** Reports waiters that passed a shared latch early without an explaining fault. */
export function checkSharedLatches(history: History): Finding[] {
  return earlySharedLatches(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, counted }) => {
      const message = `${key} opened after ${String(counted)} of ${String(SHARED_LATCH_COUNT)} count-downs`
      return { check: 'latch', lock: undefined, at, message, calls: [] }
    })
}
