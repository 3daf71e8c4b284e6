/**
 * Workloads and checks for the latches and semaphores that all workers share. The semaphores' permits have no
 * lease, so a killed worker's permits never come back. The workers therefore switch to a new semaphore and
 * latch every few seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CountDownLatch, Holdfast } from '../../src/index.ts'
import { UNLEASED_PREFIX, TOTAL_PERMITS } from './unleased-permits.ts'
import { lossesOf, lossesOfGrants } from '../checks/data-loss.ts'
import type { Finding } from '../checks/findings.ts'
import type { SharedObjectEvent } from '../history/events.ts'
import { intersects, type Span } from '../history/intervals.ts'
import { now } from '../history/journal.ts'
import { LATCH_PREFIX } from './latches.ts'
import type { Overlap } from '../checks/overlaps.ts'
import type { Random } from '../random.ts'
import type { History } from '../history/history.ts'

/** The number of count-downs, from any workers, that opens a shared latch. */
export const SHARED_LATCH_COUNT = 12

const EPOCH_MS = 4_000
/**
 * Workers switch to a new latch every `EPOCH_MS`. The latch's count must be set within this time after the
 * switch. Setting it later could close a latch that has already opened.
 */
const INITIALISE_WITHIN_MS = 300
const PERMIT_WAIT_MS = 1_500
const SEMAPHORE_TTL_MS = 60_000

export interface SharedWorkloadContext {
  readonly holdfast: Holdfast
  readonly random: Random
  /** The pause between two uses of permits. */
  readonly pause: () => Promise<void>
  readonly record: (event: SharedObjectEvent) => void
  readonly isOver: () => boolean
}

/**
 * Returns the name and age of the current epoch, the period for which all workers use the same semaphore and
 * latch. The processes agree on the epoch because they share a clock.
 */
function currentEpoch(): { readonly name: string; readonly ageMs: number } {
  const epoch = Math.floor(now() / EPOCH_MS)
  return { name: `all#${String(epoch)}`, ageMs: now() - epoch * EPOCH_MS }
}

/** Acquires and releases permits of the shared semaphore until the run ends. */
export async function runSharedSemaphores(workload: SharedWorkloadContext): Promise<void> {
  const { random, pause, record, isOver } = workload
  while (!isOver()) {
    const request = {
      semaphore: UNLEASED_PREFIX + currentEpoch().name,
      permits: random.between(1, 2),
      invokedAt: now(),
    }
    const isOutcomeKnown = await usePermits(workload, request).catch(() => false)
    if (!isOutcomeKnown) record({ is: 'unsettled', ...request })
    await pause()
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
  await semaphore.trySet(TOTAL_PERMITS, { ttl: SEMAPHORE_TTL_MS })
  const grant = await semaphore.tryAcquire(request.permits, { waitTime: PERMIT_WAIT_MS })
  if (grant === null) return true
  // Record only the time between the grant and the release call. The permits are certainly held during that
  // time.
  const heldFrom = now()
  await sleep(random.between(0, 15))
  const heldUntil = now()
  const outcome = await grant.release()
  record({ is: 'used', ...request, from: heldFrom, to: heldUntil })
  return outcome !== 'unknown'
}

/**
 * Counts down the shared latch and waits for it, with a new latch every `EPOCH_MS`, until the run ends. Only
 * the worker with `isInitialiser` sets the initial count.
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
      // Ignore errors. This worker then stops using this latch, and continues with the next one.
      await (isInitialiser ? countDownLatch.trySetCount(SHARED_LATCH_COUNT) : sleep(2 * INITIALISE_WITHIN_MS))
        .then(() => countDownUntilOpen(workload, countDownLatch, LATCH_PREFIX + name))
        .catch(() => undefined)
    }
    await sleep(random.between(20, 100))
  }
}

/** Counts down repeatedly, so that the latch opens even if other workers are killed. */
async function countDownUntilOpen(
  { random, record }: SharedWorkloadContext,
  countDownLatch: CountDownLatch,
  latchName: string,
): Promise<void> {
  const startedAt = now()
  const countDownOnce = (): Promise<number> => {
    record({ is: 'counted', latch: latchName })
    return countDownLatch.countDown()
  }
  // A count of 0 means that the latch is not initialised or is already open, so there is nothing to wait for.
  // Reading a non-zero count is not enough, because a failover may still lose the write that set the count.
  // So also count down once, and wait only if that write succeeds and leaves the count above 0.
  if ((await countDownLatch.getCount()) === 0 || (await countDownOnce()) === 0) return
  const pendingWait = countDownLatch
    .tryWait({ waitTime: EPOCH_MS })
    .then((isOpen) => (isOpen ? now() : undefined))
  const openedAtPromise = pendingWait.catch(() => undefined)
  for (let isOpen = false; !isOpen;) {
    isOpen = (await countDownOnce()) === 0
    await sleep(random.between(0, 30))
  }
  const openedAt = await openedAtPromise
  if (openedAt !== undefined) record({ is: 'opened', latch: latchName, from: startedAt, at: openedAt })
}

/** Returns the spans in which a shared semaphore had more permits in use than its limit. */
export function sharedSemaphoreExcesses(history: History): (Overlap & { readonly out: number })[] {
  return [...history.uses].flatMap(([key, uses]) => {
    const firstUsedAt = Math.min(...uses.map(({ invokedAt }) => invokedAt))
    const permitChanges = uses
      .flatMap(({ permits, from, to }) => [
        { t: from, by: permits },
        { t: to, by: -permits },
      ])
      .sort((a, b) => a.t - b.t || a.by - b.by)
    let heldPermits = 0
    return permitChanges.flatMap(({ t, by }, i) => {
      heldPermits += by
      if (heldPermits <= TOTAL_PERMITS) return []
      const losses = lossesOfGrants(history, key, { from: firstUsedAt, to: t })
      const tolerableExcessPermits = losses.reduce((sum, loss) => sum + permitsInUse(history, key, loss), 0)
      const cause = heldPermits <= TOTAL_PERMITS + tolerableExcessPermits ? losses.at(-1) : undefined
      return [{ key, from: t, to: permitChanges[i + 1]?.t ?? t, calls: [], cause, out: heldPermits }]
    })
  })
}

/**
 * Returns how many permits callers held when the server lost a semaphore's data. The semaphore is then
 * recreated with all permits available, so up to this many extra permits can be in use afterwards.
 */
function permitsInUse(history: History, semaphore: string, loss: Span): number {
  const activeUses = [
    ...(history.uses.get(semaphore) ?? []).filter(({ invokedAt, t }) =>
      intersects({ from: invokedAt, to: t }, loss),
    ),
    ...history.unsettled.filter((use) => use.semaphore === semaphore && use.invokedAt <= loss.to),
  ]
  // `activeUses` also includes callers that were still waiting for permits. The sum can therefore be higher
  // than the number of permits that exist, so cap it.
  return Math.min(
    TOTAL_PERMITS,
    activeUses.reduce((sum, { permits }) => sum + permits, 0),
  )
}

/** Reports each time that a shared semaphore exceeded its permit limit, unless data loss explains it. */
export function checkSharedSemaphores(history: History): Finding[] {
  return sharedSemaphoreExcesses(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, out }) => {
      const message = `${String(out)} of ${String(TOTAL_PERMITS)} ${key} were in use at once`
      return { check: 'unleased', lock: undefined, at, message, calls: [] }
    })
}

/**
 * Finds the waiters that passed a shared latch before enough count-downs had been sent. Each returned span
 * starts when the waiter passed. It ends at the count-down that should have opened the latch, or at the last
 * count-down if too few were ever sent.
 */
export function sharedLatchesOpenedEarly(history: History): (Overlap & { readonly counted: number })[] {
  return history.opened.flatMap(({ latch: key, from, at }) => {
    const countDownTimes = history.counted.get(key) ?? []
    const sentCountDowns = countDownTimes.filter((sentAt) => sentAt <= at).length
    if (sentCountDowns >= SHARED_LATCH_COUNT) return []
    const cause = lossesOf(history, key, { from, to: at }).at(-1)
    return [
      {
        key,
        from: at,
        to: Math.max(at, ...countDownTimes.slice(0, SHARED_LATCH_COUNT)),
        calls: [],
        cause,
        counted: sentCountDowns,
      },
    ]
  })
}

/** Reports shared latches that opened too early, unless data loss explains it. */
export function checkSharedLatches(history: History): Finding[] {
  return sharedLatchesOpenedEarly(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, counted }) => {
      const message = `${key} opened after ${String(counted)} of ${String(SHARED_LATCH_COUNT)} count-downs`
      return { check: 'latch', lock: undefined, at, message, calls: [] }
    })
}
