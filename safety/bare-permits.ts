/**
 * Workload and checker for semaphores without leases. Each semaphore is used by the callers of one worker, and
 * must have all its permits back at the end.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast, Semaphore } from '../src/index.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { SemaphoreEvent } from './history.js'
import { now } from './journal.js'
import type { Overlap } from './overlaps.js'
import type { Random } from './random.js'
import type { Story } from './story.js'

/** The name prefix of these semaphores. */
export const BARE = 'bare permits of '
export const TOTAL = 3

const CALLERS = 4
const TURNS = 3
const WAIT_MS = 2_000
const AGAIN_MS = 50
/** A command without a reply is completed or compensated after the client reconnects, within this time. */
const COMPLETE_WITHIN_MS = 20_000
/** The TTL removes the semaphores of a killed worker. */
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
  const begun = await semaphore.trySet(TOTAL, { ttl: TTL_MS }).catch(() => false)
  if (!begun) return undefined
  let out = 0
  let most = 0
  let overAt: number | undefined
  let overMs = 0
  let changedAt = from
  const change = (permits: number): void => {
    const t = now()
    if (out > TOTAL) overMs += t - changedAt
    changedAt = t
    out += permits
    most = Math.max(most, out)
    if (out > TOTAL) overAt ??= t
  }
  const turn = async (): Promise<void> => {
    const permits = random.between(1, 2)
    await semaphore.using(permits, { waitTime: WAIT_MS }, async () => {
      change(permits)
      await sleep(random.between(0, 10))
      change(-permits)
    })
  }
  const caller = async (): Promise<void> => {
    // A failed call is ignored: the library returns any permits that the call may have taken.
    for (let turns = 0; turns < TURNS; turns++) await turn().catch(() => undefined)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
  const left = await leftIn(semaphore)
  return left === undefined
    ? undefined
    : { is: 'semaphore', semaphore: name, from, most, overAt, overMs, left }
}

/** Waits for all permits to return, and resolves to the available count at that point or at the timeout. */
async function leftIn(semaphore: Semaphore): Promise<number | undefined> {
  const endAt = now() + COMPLETE_WITHIN_MS
  for (;;) {
    const left = await semaphore.available().catch(() => undefined)
    if (left === TOTAL || now() >= endAt) return left
    await sleep(AGAIN_MS)
  }
}

/** Returns the rounds in which too many permits were in use. */
export function bareExcesses(story: Story): Overlap[] {
  return story.semaphores.flatMap(({ semaphore: key, from, most, overAt = from, overMs }) => {
    if (most <= TOTAL) return []
    // A round uses its permits continuously, so all of them may have been in use during a loss.
    const cause = most <= 2 * TOTAL ? lossesOf(story, key, { from, to: overAt }).at(-1) : undefined
    return [{ key, from: overAt, to: overAt + overMs, calls: [], cause }]
  })
}

/**
 * Checks that the limit held and that all permits came back. Only data loss on the semaphore's server excuses a
 * violation.
 */
export function checkBarePermits(story: Story): Finding[] {
  const exceeded = bareExcesses(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from }) => ({ at: from, what: `more than ${String(TOTAL)} ${key} were in use at once` }))
  const miscounted = story.semaphores
    .filter(({ left }) => left !== TOTAL)
    .filter(({ semaphore, from, t }) => lossesOf(story, semaphore, { from, to: t }).length === 0)
    .map(({ semaphore, left, t }) => ({
      at: t,
      what: `${String(left)} of ${String(TOTAL)} ${semaphore} were available at the end`,
    }))
  return [...exceeded, ...miscounted].map((found) => ({
    ...found,
    check: 'bare',
    lock: undefined,
    calls: [],
  }))
}
