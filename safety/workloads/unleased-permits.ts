/**
 * Workload and checker for semaphores without leases. Each semaphore is used by the callers of one worker, and
 * must have all its permits back at the end.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast, Semaphore } from '../../src/index.ts'
import { lossesOf, lossesOfGrants } from '../checks/data-loss.ts'
import type { Finding } from '../checks/findings.ts'
import type { SemaphoreEvent } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { Overlap } from '../checks/overlaps.ts'
import type { Random } from '../random.ts'
import type { History } from '../history/history.ts'

/** The name prefix of all semaphores without leases. */
export const UNLEASED_PREFIX = 'unleased permits of '
export const TOTAL_PERMITS = 3

const CALLER_COUNT = 4
const OPERATIONS_PER_CALLER = 3
const PERMIT_WAIT_MS = 2_000
const RETRY_DELAY_MS = 50
/**
 * How long to wait for all permits to return. Within this time, the client reconnects and the library
 * completes or undoes any command that got no reply.
 */
const PERMIT_RETURN_TIMEOUT_MS = 20_000
/** The TTL of each semaphore. It ensures that the semaphores of a killed worker expire. */
const SEMAPHORE_TTL_MS = 120_000

/**
 * Lets several callers use a new semaphore, and returns the result. Returns undefined if the semaphore could
 * not be initialised or its final count could not be read.
 */
export async function semaphoreRound(
  holdfast: Holdfast,
  name: string,
  random: Random,
): Promise<SemaphoreEvent | undefined> {
  const startedAt = now()
  const semaphore = holdfast.semaphore(name)
  const isInitialised = await semaphore.trySet(TOTAL_PERMITS, { ttl: SEMAPHORE_TTL_MS }).catch(() => false)
  if (!isInitialised) return undefined
  let permitsInUse = 0
  let maxPermitsInUse = 0
  let firstExceededAt: number | undefined
  let exceededMs = 0
  let changedAt = startedAt
  const trackPermits = (permits: number): void => {
    const nowMs = now()
    if (permitsInUse > TOTAL_PERMITS) exceededMs += nowMs - changedAt
    changedAt = nowMs
    permitsInUse += permits
    maxPermitsInUse = Math.max(maxPermitsInUse, permitsInUse)
    if (permitsInUse > TOTAL_PERMITS) firstExceededAt ??= nowMs
  }
  const usePermitsOnce = async (): Promise<void> => {
    const permits = random.between(1, 2)
    await semaphore.using(permits, { waitTime: PERMIT_WAIT_MS }, async () => {
      trackPermits(permits)
      await sleep(random.between(0, 10))
      trackPermits(-permits)
    })
  }
  const runCaller = async (): Promise<void> => {
    // A failed call is ignored: the library returns any permits that the call may have taken.
    for (let operationIndex = 0; operationIndex < OPERATIONS_PER_CALLER; operationIndex++)
      await usePermitsOnce().catch(() => undefined)
  }
  await Promise.all(Array.from({ length: CALLER_COUNT }, runCaller))
  const availablePermits = await waitForAllPermits(semaphore)
  return availablePermits === undefined
    ? undefined
    : {
        is: 'semaphore',
        semaphore: name,
        from: startedAt,
        most: maxPermitsInUse,
        overAt: firstExceededAt,
        overMs: exceededMs,
        left: availablePermits,
      }
}

/**
 * Waits until all permits have been returned or the timeout passes. Resolves to the number of available
 * permits.
 */
async function waitForAllPermits(semaphore: Semaphore): Promise<number | undefined> {
  const endAt = now() + PERMIT_RETURN_TIMEOUT_MS
  for (;;) {
    const availableCount = await semaphore.available().catch(() => undefined)
    if (availableCount === TOTAL_PERMITS || now() >= endAt) return availableCount
    await sleep(RETRY_DELAY_MS)
  }
}

/** Returns a time span for each tested semaphore that had more permits in use than its limit. */
export function unleasedPermitExcesses(history: History): Overlap[] {
  return history.semaphores.flatMap(({ semaphore: key, from, most, overAt = from, overMs }) => {
    if (most <= TOTAL_PERMITS) return []
    // A data loss resets the semaphore while callers may still hold all its permits, so up to twice the limit
    // can then be in use. Data loss cannot explain a higher number.
    const cause =
      most <= 2 * TOTAL_PERMITS ? lossesOfGrants(history, key, { from, to: overAt }).at(-1) : undefined
    return [{ key, from: overAt, to: overAt + overMs, calls: [], cause }]
  })
}

/**
 * Checks that no semaphore exceeded its permit limit and that all permits were returned. A violation is
 * tolerated only if the semaphore's server lost data.
 */
export function checkUnleasedPermits(history: History): Finding[] {
  const excessFindings = unleasedPermitExcesses(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from }) => ({
      at: from,
      message: `more than ${String(TOTAL_PERMITS)} ${key} were in use at once`,
    }))
  const wrongCountFindings = history.semaphores
    .filter(({ left }) => left !== TOTAL_PERMITS)
    .filter(({ semaphore, from, t }) => lossesOf(history, semaphore, { from, to: t }).length === 0)
    .map(({ semaphore, left, t }) => ({
      at: t,
      message: `${String(left)} of ${String(TOTAL_PERMITS)} ${semaphore} were available at the end`,
    }))
  return [...excessFindings, ...wrongCountFindings].map((finding) => ({
    ...finding,
    check: 'unleased',
    lock: undefined,
    calls: [],
  }))
}
