/**
 * Workloads and checkers for unleased semaphores and latches that all workers share. A killed worker's permits
 * cannot be recovered, so the workers move to new objects every few seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CountDownLatch, Holdfast } from '../src/index.js'
import { BARE, TOTAL } from './bare-permits.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { GatheringEvent } from './history.js'
import { meets, type Span } from './intervals.js'
import { now } from './journal.js'
import { LATCH } from './latches.js'
import type { Overlap } from './overlaps.js'
import type { Random } from './random.js'
import type { Story } from './story.js'

/** The number of count-downs, from any workers, that opens a shared latch. */
export const STEPS = 12

const LASTS_MS = 4_000
/** A latch is initialised only this early in its epoch. Later, other workers may already have opened it. */
const BEGUN_WITHIN_MS = 300
const WAIT_MS = 1_500
const TTL_MS = 60_000

export interface Gathering {
  readonly holdfast: Holdfast
  readonly random: Random
  /** The longest pause between two uses of permits. */
  readonly restMs: number
  readonly tell: (event: GatheringEvent) => void
  readonly isOver: () => boolean
}

/** Returns the current epoch, which is the same in all processes because they share a clock. */
function currentEra(): { readonly name: string; readonly ageMs: number } {
  const era = Math.floor(now() / LASTS_MS)
  return { name: `all#${String(era)}`, ageMs: now() - era * LASTS_MS }
}

/** Acquires and releases permits of the shared semaphore until the run ends. */
export async function sharePermits(gathering: Gathering): Promise<void> {
  const { random, restMs, tell, isOver } = gathering
  while (!isOver()) {
    const request = { semaphore: BARE + currentEra().name, permits: random.between(1, 2), invokedAt: now() }
    const settled = await usePermits(gathering, request).catch(() => false)
    if (!settled) tell({ is: 'unsettled', ...request })
    await sleep(random.between(0, restMs))
  }
}

interface Request {
  readonly semaphore: string
  readonly permits: number
  /** The time just before the first command was sent. */
  readonly invokedAt: number
}

/** Resolves to false if the release goes on in the background. */
async function usePermits({ holdfast, random, tell }: Gathering, request: Request): Promise<boolean> {
  const semaphore = holdfast.semaphore(request.semaphore)
  await semaphore.trySet(TOTAL, { ttl: TTL_MS })
  const grant = await semaphore.tryAcquire(request.permits, { waitTime: WAIT_MS })
  if (grant === null) return true
  // The recorded span runs from the grant to just before the release, so the server counts the permits
  // throughout.
  const from = now()
  await sleep(random.between(0, 15))
  const to = now()
  const outcome = await grant.release()
  tell({ is: 'used', ...request, from, to })
  return outcome !== 'unknown'
}

/**
 * Counts down and waits on each epoch's shared latch until the run ends. The worker with `first` set
 * initialises the latches.
 */
export async function countTogether(gathering: Gathering, first: boolean): Promise<void> {
  const { holdfast, random, isOver } = gathering
  let before = ''
  while (!isOver()) {
    const { name, ageMs } = currentEra()
    if (name !== before && (!first || ageMs < BEGUN_WITHIN_MS)) {
      before = name
      const gate = holdfast.countDownLatch(LATCH + name)
      // After an error, this worker skips the latch until the next epoch.
      await (first ? gate.trySetCount(STEPS) : sleep(2 * BEGUN_WITHIN_MS))
        .then(() => countDown(gathering, gate, LATCH + name))
        .catch(() => undefined)
    }
    await sleep(random.between(20, 100))
  }
}

/** Counts down repeatedly, so that the latch opens even if other workers are killed. */
async function countDown({ random, tell }: Gathering, gate: CountDownLatch, latch: string): Promise<void> {
  const from = now()
  const step = (): Promise<number> => {
    tell({ is: 'counted', latch })
    return gate.countDown()
  }
  // At 0 the latch is unset or open. A read is not proof that it is set: it may show a write that a failover undoes.
  if ((await gate.getCount()) === 0 || (await step()) === 0) return
  const opened = gate.tryWait({ waitTime: LASTS_MS }).then((isOpen) => (isOpen ? now() : undefined))
  const at = opened.catch(() => undefined)
  for (let isOpen = false; !isOpen;) {
    isOpen = (await step()) === 0
    await sleep(random.between(0, 30))
  }
  const openedAt = await at
  if (openedAt !== undefined) tell({ is: 'opened', latch, from, at: openedAt })
}

/** Returns the spans in which a shared semaphore had more permits in use than its limit. */
export function sharedExcesses(story: Story): (Overlap & { readonly out: number })[] {
  return [...story.uses].flatMap(([key, uses]) => {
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
      if (out <= TOTAL) return []
      const losses = lossesOf(story, key, { from: firstUse, to: t })
      const added = losses.reduce((sum, loss) => sum + permitsInUse(story, key, loss), 0)
      const cause = out <= TOTAL + added ? losses.at(-1) : undefined
      return [{ key, from: t, to: changes[i + 1]?.t ?? t, calls: [], cause, out }]
    })
  })
}

/**
 * Returns the permits in use during a loss. They are released into a counter that never subtracted them, which
 * raises the limit.
 */
function permitsInUse(story: Story, semaphore: string, loss: Span): number {
  const inUse = [
    ...(story.uses.get(semaphore) ?? []).filter(({ invokedAt, t }) =>
      meets({ from: invokedAt, to: t }, loss),
    ),
    ...story.unsettled.filter((use) => use.semaphore === semaphore && use.invokedAt <= loss.to),
  ]
  // `inUse` includes callers that were only waiting, so cap the sum.
  return Math.min(
    TOTAL,
    inUse.reduce((sum, { permits }) => sum + permits, 0),
  )
}

/** Reports unexplained spans in which a shared semaphore exceeded its limit. */
export function checkShared(story: Story): Finding[] {
  return sharedExcesses(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, out }) => {
      const what = `${String(out)} of ${String(TOTAL)} ${key} were in use at once`
      return { check: 'bare', lock: undefined, at, what, calls: [] }
    })
}

/**
 * The waiters that passed a shared latch before enough count-downs were sent, answered or not. Each span ends with
 * the count-down that should have opened the latch, or with the last one if there were too few.
 */
export function earlySharedLatches(story: Story): (Overlap & { readonly counted: number })[] {
  return story.opened.flatMap(({ latch: key, from, at }) => {
    const times = story.counted.get(key) ?? []
    const counted = times.filter((t) => t <= at).length
    if (counted >= STEPS) return []
    const cause = lossesOf(story, key, { from, to: at }).at(-1)
    return [{ key, from: at, to: Math.max(at, ...times.slice(0, STEPS)), calls: [], cause, counted }]
  })
}

/** Reports waiters that passed a shared latch early without an explaining fault. */
export function checkGates(story: Story): Finding[] {
  return earlySharedLatches(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from: at, counted }) => {
      const what = `${key} opened after ${String(counted)} of ${String(STEPS)} count-downs`
      return { check: 'latch', lock: undefined, at, what, calls: [] }
    })
}
