/** Semaphores without owners: each is used by callers of one worker, and has all of its permits in the end. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast, Semaphore } from '../src/index.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { SemaphoreEvent } from './history.js'
import { now } from './journal.js'
import type { Overlap } from './overlaps.js'
import type { Random } from './random.js'
import type { Story } from './story.js'

/** With this the name of each of them begins. */
export const BARE = 'bare permits of '
export const TOTAL = 3

const CALLERS = 4
const TURNS = 3
const WAIT_MS = 2_000
const AGAIN_MS = 50
/** What got no answer is undone, or done, as soon as there is a link again. */
const COMPLETE_WITHIN_MS = 20_000
/** Of a worker that is killed they go by themselves. */
const TTL_MS = 120_000

/** Undefined: nobody knows whether the semaphore was begun, or how many permits it has. */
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
    // Whoever gets no answer goes on: what it may have taken comes back without it.
    for (let turns = 0; turns < TURNS; turns++) await turn().catch(() => undefined)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
  const left = await leftIn(semaphore)
  return left === undefined
    ? undefined
    : { is: 'semaphore', semaphore: name, from, most, overAt, overMs, left }
}

/** All of them, or how many there were when the time was over. */
async function leftIn(semaphore: Semaphore): Promise<number | undefined> {
  const endAt = now() + COMPLETE_WITHIN_MS
  for (;;) {
    const left = await semaphore.available().catch(() => undefined)
    if (left === TOTAL || now() >= endAt) return left
    await sleep(AGAIN_MS)
  }
}

/** The rounds in which too many permits were out. */
export function bareExcesses(story: Story): Overlap[] {
  return story.semaphores.flatMap(({ semaphore: key, from, most, overAt = from, overMs }) => {
    if (most <= TOTAL) return []
    // A round uses its permits without a pause, so all of them may have been out during a loss.
    const cause = most <= 2 * TOTAL ? lossesOf(story, key, { from, to: overAt }).at(-1) : undefined
    return [{ key, from: overAt, to: overAt + overMs, calls: [], cause }]
  })
}

/** The limit holds and all permits come back, whatever happens to the connections, unless their server lost data. */
export function checkBarePermits(story: Story): Finding[] {
  const exceeded = bareExcesses(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from }) => ({ at: from, what: `more than ${String(TOTAL)} ${key} were out at once` }))
  const miscounted = story.semaphores
    .filter(({ left }) => left !== TOTAL)
    .filter(({ semaphore, from, t }) => lossesOf(story, semaphore, { from, to: t }).length === 0)
    .map(({ semaphore, left, t }) => ({
      at: t,
      what: `of ${String(TOTAL)} ${semaphore} ${String(left)} came back`,
    }))
  return [...exceeded, ...miscounted].map((found) => ({
    ...found,
    check: 'bare',
    lock: undefined,
    calls: [],
  }))
}
