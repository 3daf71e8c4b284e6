/**
 * Computes a run's figures for each fault. A fault's period lasts from its start to the start of the next
 * fault.
 */
import { cached } from './cached.js'
import { lostUpdates, writesOf } from './canary.js'
import type { Finding } from './findings.js'
import { percentile, type Span } from './intervals.js'
import { latenesses, type Lateness } from './lateness.js'
import { regrants } from './liveness.js'
import { listedAt, overlapsOf, totalMs, type Listed } from './overlaps.js'
import { roundsOf, type Round } from './rounds.js'
import type { Hold, Story } from './story.js'
import { checkGhosts } from './tidiness.js'

/** One row of the figures table. */
export interface Measures {
  readonly fault: string
  /** The name of a lock, or `all`. */
  readonly lock: string
  readonly times: number
  readonly sections: number
  readonly overlapMs: number
  /** Overlap time that a removed key explains. */
  readonly forcedMs: number
  /** Overlap time that a failover explains. */
  readonly expectedMs: number
  readonly lateWrites: number
  /** Updates overwritten by a write that had not read them. */
  readonly lostUpdates: number
  readonly losses: number
  /** The latest loss signal, before (negative) or after the earliest possible grant to another. */
  readonly latestSignalMs: number | undefined
  /** The longest time for which the lock was unheld after the fault ended. */
  readonly idleMs: number | undefined
  /** Holds and queue entries that stayed on the server too long after their calls had ended. */
  readonly leftOvers: number
}

interface Period extends Span {
  readonly fault: string
}

/** Returns one row for each fault over all locks, then one row for each lock over all faults. */
export function measures(story: Story): Measures[] {
  const periods = periodsOf(story)
  const gathered = gather(story)
  const faults = [...new Set(periods.map(({ fault }) => fault))]
  const all = story.terms.locks.map(({ name }) => name)
  const rows = [...all, ...gathered.rounds.keys()]
  return [
    ...faults.map((fault) => {
      const own = periods.filter((period) => period.fault === fault)
      return row(story, gathered, { fault, lock: 'all', locks: rows, periods: own })
    }),
    ...all.map((lock) => row(story, gathered, { fault: 'all', lock, locks: [lock], periods })),
    ...[...gathered.rounds.keys()].map((lock) => rowOf(gathered, { fault: 'all', lock, periods })),
  ]
}

/** Returns one row for each combination of fault and lock. */
export const crossed = cached((story): readonly Measures[] => {
  const periods = periodsOf(story)
  const gathered = gather(story)
  return [...new Set(periods.map(({ fault }) => fault))].sort().flatMap((fault) => {
    const own = periods.filter((period) => period.fault === fault)
    return [
      ...story.terms.locks.map(({ name }) =>
        row(story, gathered, { fault, lock: name, locks: [name], periods: own }),
      ),
      ...[...gathered.rounds.keys()].map((lock) => rowOf(gathered, { fault, lock, periods: own })),
    ]
  })
})

interface Gathered {
  readonly overlaps: readonly Listed[]
  readonly latenesses: readonly Lateness[]
  readonly regrants: ReturnType<typeof regrants>
  readonly lost: readonly Hold[]
  readonly ghosts: readonly Finding[]
  readonly rounds: ReadonlyMap<string, readonly Round[]>
}

function gather(story: Story): Gathered {
  return {
    overlaps: overlapsOf(story),
    latenesses: latenesses(story),
    regrants: regrants(story),
    lost: lostUpdates(story.holds),
    ghosts: checkGhosts(story),
    rounds: roundsOf(story),
  }
}

interface Cell {
  readonly fault: string
  readonly lock: string
  readonly locks: readonly string[]
  readonly periods: readonly Period[]
}

function isInside(periods: readonly Period[], at: number): boolean {
  return periods.some(({ from, to }) => from <= at && at < to)
}

/** Returns the row of a round-based workload, which has no loss signals or writes. */
function rowOf(gathered: Gathered, { fault, lock, periods }: Omit<Cell, 'locks'>): Measures {
  const own = (gathered.rounds.get(lock) ?? []).filter(({ from }) => isInside(periods, from))
  return {
    ...{ fault, lock, times: periods.length, sections: own.length },
    ...{ lateWrites: 0, lostUpdates: 0, losses: 0, latestSignalMs: undefined },
    ...overlapTimes(gathered, [lock], periods),
    idleMs: largest(own.flatMap(({ idleMs }) => idleMs ?? [])),
    leftOvers: sum(own.map(({ leftOvers = 0 }) => leftOvers)),
  }
}

function row(story: Story, gathered: Gathered, { fault, lock, locks, periods }: Cell): Measures {
  const named = new Set(periods.map((period) => period.fault))
  const inside = (at: number): boolean => isInside(periods, at)
  const holds = locks.flatMap((name) => story.of(name)).filter(({ grantedAt }) => inside(grantedAt))
  const late = gathered.latenesses.filter(({ hold, at }) => locks.includes(hold.lock) && inside(at))
  const again = gathered.regrants.filter(
    (regrant) => locks.includes(regrant.lock) && named.has(regrant.fault.fault),
  )
  return {
    fault,
    lock,
    times: periods.length,
    sections: holds.filter(({ attempt }) => attempt.parent === undefined).length,
    ...overlapTimes(gathered, locks, periods),
    lateWrites: writesOf(story, holds).late,
    lostUpdates: gathered.lost.filter((hold) => holds.includes(hold)).length,
    losses: late.length,
    latestSignalMs: largest(late.map(({ ms }) => ms)),
    idleMs: largest(again.map(({ idleMs }) => idleMs)),
    leftOvers: gathered.ghosts.filter(({ lock: on = '', at }) => locks.includes(on) && inside(at)).length,
  }
}

function overlapTimes(
  { overlaps }: Gathered,
  rows: readonly string[],
  periods: readonly Period[],
): Pick<Measures, 'overlapMs' | 'forcedMs' | 'expectedMs'> {
  const own = overlaps.filter((overlap) => rows.includes(overlap.row) && isInside(periods, listedAt(overlap)))
  return {
    overlapMs: totalMs(own.filter(({ cause }) => cause === undefined)),
    forcedMs: totalMs(own.filter(({ cause }) => cause?.why === 'removed')),
    expectedMs: totalMs(own.filter(({ cause }) => cause !== undefined && cause.why !== 'removed')),
  }
}

/** The fault that caused an overlap; for an unexplained one, the last fault before it. */
export function faultOf({ faults }: Story, overlap: Listed): string {
  return faults.filter(({ from }) => from <= listedAt(overlap)).at(-1)?.fault ?? 'before the first fault'
}

function periodsOf({ faults, end }: Story): Period[] {
  return faults.map(({ fault, from }, i) => ({ fault, from, to: faults[i + 1]?.from ?? end }))
}

/** Percentiles of the timing of expiry signals, in ms after the earliest possible grant to another caller. */
export interface Signals {
  readonly count: number
  readonly p50: number
  readonly p99: number
  readonly max: number
  /** The maximum excluding stalls of the holder's process. */
  readonly runningMax: number
}

export function signals(story: Story): Signals | undefined {
  const all = latenesses(story)
  if (all.length === 0) return undefined
  const values = all.map(({ ms }) => ms)
  return {
    count: all.length,
    p50: percentile(values, 0.5),
    p99: percentile(values, 0.99),
    max: Math.max(...values),
    runningMax: Math.max(...all.map(({ runningMs }) => runningMs)),
  }
}

/** The totals of a whole run. */
export interface Totals {
  readonly sections: number
  readonly nested: number
  readonly faults: number
  readonly processes: number
  readonly refusals: ReadonlyMap<string, number>
  readonly losses: ReadonlyMap<string, number>
  readonly writes: ReturnType<typeof writesOf>
}

export function totals(story: Story): Totals {
  const attempts = [...story.attempts.values()]
  const whole = story.holds.filter(({ attempt }) => attempt.whole === undefined)
  const sections = whole.filter(({ attempt }) => attempt.parent === undefined).length
  return {
    sections,
    nested: whole.length - sections,
    faults: story.faults.length,
    processes: story.beginnings.size,
    refusals: tally(attempts.map(({ refusal }) => refusal)),
    losses: tally(story.holds.map(({ lost }: Hold) => lost?.reason)),
    writes: writesOf(story, story.holds),
  }
}

function tally(words: readonly (string | undefined)[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const word of words) if (word !== undefined) counts.set(word, (counts.get(word) ?? 0) + 1)
  return counts
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0)
}

function largest(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : Math.max(...values)
}
