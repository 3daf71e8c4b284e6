/**
 * Workload and checker for semaphores without leases. Each semaphore is used by the callers of one worker, and
 * must have all its permits back at the end.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast, Semaphore } from '../../src/index.js'
import { lossesOf } from '../checks/data-loss.js'
import type { Finding } from '../checks/findings.js'
import type { SemaphoreEvent } from '../history/events.js'
import { now } from '../history/journal.js'
import type { Overlap } from '../checks/overlaps.js'
import type { Random } from '../random.js'
import type { History } from '../history/history.js'

/** The name prefix of these semaphores. */
export const UNLEASED_PREFIX = 'bare permits of '
export const TOTAL_PERMITS = 3

const CALLERS = 4
const OPERATIONS_PER_CALLER = 3
const WAIT_MS = 2_000
const RETRY_DELAY_MS = 50
/** A command without a reply is completed or compensated after the client reconnects, within this time. */
const COMPLETE_WITHIN_MS = 20_000
/** The TTL of each semaphore, so that those of a killed worker expire. */
const TTL_MS = 120_000

/**
 * Runs one round on a new semaphore. Returns undefined if it could not be initialised or its final count could
 * not be read.
 */
export async function semaphoreRound(
  holdfast: Holdfast,
  name: string,
  random: Random,
): Promise<SemaphoreEvent | undefined> {
  const from = now()
  const semaphore = holdfast.semaphore(name)
  const isInitialised = await semaphore.trySet(TOTAL_PERMITS, { ttl: TTL_MS }).catch(() => false)
  if (!isInitialised) return undefined
  let permitsInUse = 0
  let most = 0
  let overAt: number | undefined
  let overMs = 0
  let changedAt = from
  const trackPermits = (permits: number): void => {
    const t = now()
    if (permitsInUse > TOTAL_PERMITS) overMs += t - changedAt
    changedAt = t
    permitsInUse += permits
    most = Math.max(most, permitsInUse)
    if (permitsInUse > TOTAL_PERMITS) overAt ??= t
  }
  const operate = async (): Promise<void> => {
    const permits = random.between(1, 2)
    await semaphore.using(permits, { waitTime: WAIT_MS }, async () => {
      trackPermits(permits)
      await sleep(random.between(0, 10))
      trackPermits(-permits)
    })
  }
  const caller = async (): Promise<void> => {
    // A failed call is ignored: the library returns any permits that the call may have taken.
    for (let done = 0; done < OPERATIONS_PER_CALLER; done++) await operate().catch(() => undefined)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
  const left = await waitForAllPermits(semaphore)
  return left === undefined
    ? undefined
    : { is: 'semaphore', semaphore: name, from, most, overAt, overMs, left }
}

/** Waits for all permits to return, and resolves to the available count at that point or at the timeout. */
async function waitForAllPermits(semaphore: Semaphore): Promise<number | undefined> {
  const endAt = now() + COMPLETE_WITHIN_MS
  for (;;) {
    const availableCount = await semaphore.available().catch(() => undefined)
    if (availableCount === TOTAL_PERMITS || now() >= endAt) return availableCount
    await sleep(RETRY_DELAY_MS)
  }
}

/** Returns the rounds in which too many permits were in use. */
export function unleasedPermitExcesses(history: History): Overlap[] {
  return history.semaphores.flatMap(({ semaphore: key, from, most, overAt = from, overMs }) => {
    if (most <= TOTAL_PERMITS) return []
    // A round uses its permits continuously, so all of them may have been in use during a loss.
    const cause = most <= 2 * TOTAL_PERMITS ? lossesOf(history, key, { from, to: overAt }).at(-1) : undefined
    return [{ key, from: overAt, to: overAt + overMs, calls: [], cause }]
  })
}

/**
 * Checks that the limit held and that all permits came back. Only data loss on the semaphore's server excuses a
 * violation.
 */
export function checkUnleasedPermits(history: History): Finding[] {
  const exceeded = unleasedPermitExcesses(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from }) => ({
      at: from,
      message: `more than ${String(TOTAL_PERMITS)} ${key} were in use at once`,
    }))
  const miscounted = history.semaphores
    .filter(({ left }) => left !== TOTAL_PERMITS)
    .filter(({ semaphore, from, t }) => lossesOf(history, semaphore, { from, to: t }).length === 0)
    .map(({ semaphore, left, t }) => ({
      at: t,
      message: `${String(left)} of ${String(TOTAL_PERMITS)} ${semaphore} were available at the end`,
    }))
  return [...exceeded, ...miscounted].map((finding) => ({
    ...finding,
    check: 'bare',
    lock: undefined,
    calls: [],
  }))
}
