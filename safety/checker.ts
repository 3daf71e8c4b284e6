/** The checker: pure functions from a recorded history to findings. */
import { checkBarePermits } from './bare-permits.js'
import { checkCanary, checkUpdates } from './canary.js'
import { checkConfirmations } from './confirmations.js'
import type { Check, Finding } from './findings.js'
import { checkFence, checkTokens } from './fencing.js'
import { checkGates, checkShared } from './gatherings.js'
import { checkHandOvers } from './hand-overs.js'
import type { Entry, Holder, Terms } from './history.js'
import { checkLatches } from './latches.js'
import { checkKept, checkLateness } from './lateness.js'
import { checkFinal, checkRegrant, checkWaiting } from './liveness.js'
import { checkOverlap, checkRevival, checkServer, checkTheft } from './ownership.js'
import { checkOrder } from './queue.js'
import { checkStarvation } from './starvation.js'
import type { Story } from './story.js'
import { boundedOf, seenOf, type Kind } from './things.js'
import { checkCounts, checkExits, checkGhosts, checkRemains } from './tidiness.js'

/** The minimum number of operations for each workload. A run with fewer proves nothing. */
const LEAST_SECTIONS = 20
/** How much of the history is printed around a finding. */
const BEFORE_MS = 1_500
const AFTER_MS = 100
const SHOWN_MOVES = 40

/** The checks that are valid on an incomplete history. */
const AT_ANY_TIME: Readonly<Partial<Record<Check, (story: Story) => Finding[]>>> = {
  overlap: checkOverlap,
  server: checkServer,
  confirmed: checkConfirmations,
  theft: checkTheft,
  revival: checkRevival,
  canary: checkCanary,
  update: checkUpdates,
  token: checkTokens,
  fence: checkFence,
  order: checkOrder,
  starvation: checkStarvation,
  latch: (story) => [...checkLatches(story), ...checkGates(story)],
  bare: (story) => [...checkBarePermits(story), ...checkShared(story)],
  wakeup: checkHandOvers,
  kept: checkKept,
  regrant: checkRegrant,
  ghost: checkGhosts,
  count: checkCounts,
}

const AT_THE_END: Readonly<Record<Check, (story: Story) => Finding[]>> = {
  overlap: checkOverlap,
  server: checkServer,
  confirmed: checkConfirmations,
  theft: checkTheft,
  revival: checkRevival,
  canary: checkCanary,
  update: checkUpdates,
  token: checkTokens,
  fence: checkFence,
  order: checkOrder,
  starvation: checkStarvation,
  latch: (story) => [...checkLatches(story), ...checkGates(story)],
  bare: (story) => [...checkBarePermits(story), ...checkShared(story)],
  wakeup: checkHandOvers,
  lateness: checkLateness,
  kept: checkKept,
  regrant: checkRegrant,
  waiting: checkWaiting,
  final: checkFinal,
  ghost: checkGhosts,
  count: checkCounts,
  exit: checkExits,
  remains: checkRemains,
  coverage: checkCoverage,
}

/** Returns the findings in a history that is still being recorded. */
export function judgeSoFar(story: Story): Finding[] {
  return Object.values(AT_ANY_TIME).flatMap((check) => check(story))
}

/** Returns the findings in a complete history. */
export function judge(story: Story): Finding[] {
  return Object.values(AT_THE_END).flatMap((check) => check(story))
}

/** Returns the checks that do not apply to a run with this configuration. */
export function inapplicable({ locks, acks, bare = true, counts = true }: Terms): Check[] {
  const has = (kind: Kind): boolean => locks.some((lock) => lock.kind === kind)
  const polled = seenOf(locks).length > 0
  const applies: Partial<Record<Check, boolean>> = {
    server: polled,
    confirmed: acks !== undefined,
    token: has('fenced'),
    fence: has('fenced'),
    order: has('fair'),
    starvation: boundedOf(locks).length > 0,
    bare,
    ghost: polled,
    count: polled && counts,
  }
  return (Object.keys(applies) as Check[]).filter((check) => applies[check] === false)
}

/** Reports workloads that ran too rarely for the other checks to be meaningful. */
export function checkCoverage(story: Story): Finding[] {
  const tooFew = (count: number, what: string, lock?: string): Finding[] =>
    count < LEAST_SECTIONS
      ? [{ check: 'coverage', lock, at: story.end, calls: [], what: `${what} only ${String(count)} times` }]
      : []
  const { bare = true } = story.terms
  return [
    ...story.terms.locks.flatMap(({ name }) => tooFew(story.of(name).length, 'the lock was held', name)),
    ...tooFew(story.latches.length, 'a latch was counted down'),
    ...(bare ? tooFew(story.semaphores.length, 'an unleased semaphore completed a round') : []),
    ...tooFew(story.handOvers.length, 'a lock was handed over'),
    ...(bare ? tooFew(sizeOf(story.uses), 'a shared semaphore was used') : []),
    ...tooFew(sizeOf(story.counted), 'a shared latch was counted down'),
  ]
}

function sizeOf(lists: ReadonlyMap<string, readonly unknown[]>): number {
  return [...lists.values()].reduce((sum, { length }) => sum + length, 0)
}

/** Fault and process events, which every excerpt includes. */
const EVENTS: ReadonlySet<Entry['is']> = new Set(['fault', 'heal', 'gone', 'forced', 'wiped', 'rolled-back'])
const MOVES: ReadonlySet<Entry['is']> = new Set(['granted', 'lost', 'release', 'released', 'seen'])

/** Returns the events of a finding's calls and the surrounding events, without repeated snapshots and deadlines. */
export function excerpt(story: Story, { lock, at, calls }: Finding): Entry[] {
  const news = story.entries.filter(newsFilter())
  const own = news.filter((entry) => 'call' in entry && calls.includes(entry.call))
  const from = Math.min(own[0]?.t ?? at, at - BEFORE_MS)
  const around = news.filter(({ t }) => t >= from && t <= at + AFTER_MS)
  const moves = around.filter(
    (entry) => MOVES.has(entry.is) && [lock, undefined].includes(lockOf(story, entry)),
  )
  const shown = new Set([...own, ...around.filter(({ is }) => EVENTS.has(is)), ...moves.slice(-SHOWN_MOVES)])
  return news.filter((entry) => shown.has(entry))
}

/** Returns a filter that drops snapshots and deadlines that have not changed since the previous one. */
function newsFilter(): (entry: Entry) => boolean {
  const shown = new Map<string, string>()
  const deadlines = new Map<string, number>()
  return (entry) => {
    if (entry.is === 'seen') {
      const before = shown.get(entry.lock)
      const after = fieldsOf(entry)
      shown.set(entry.lock, after)
      return before !== after
    }
    if (entry.is !== 'until' && entry.is !== 'granted') return true
    const before = deadlines.get(entry.call) ?? 0
    deadlines.set(entry.call, Math.max(before, entry.until))
    return entry.until - before > 1
  }
}

function fieldsOf({
  holders,
  queue = [],
}: {
  readonly holders: readonly Holder[]
  readonly queue?: readonly string[] | undefined
}): string {
  return [...holders.map(({ field }) => field), ...queue].join(' ')
}

function lockOf(story: Story, entry: Entry): string | undefined {
  if ('lock' in entry) return entry.lock
  return 'call' in entry ? story.attempts.get(entry.call)?.lock : undefined
}
