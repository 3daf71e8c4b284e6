/**
 * Computes a run's figures for each fault. A fault's period lasts from its start to the start of the next
 * fault.
 */
import { cachePerHistory } from '../history/cached.js'
import { lostUpdates, countWrites } from '../checks/canary.js'
import type { Finding } from '../checks/findings.js'
import { percentile, type Span } from '../history/intervals.js'
import { measureLateness, type LossSignalDelay } from '../checks/expiry.js'
import { measureRegrants } from '../checks/liveness.js'
import { attributionTime, overlapsOf, totalMs, type ReportedOverlap } from '../checks/overlaps.js'
import { roundsOf, type Round } from './rounds.js'
import type { Hold, History } from '../history/history.js'
import { checkOrphanedOwners } from '../checks/leftovers.js'

/** One row of the figures table. */
export interface Measures {
  readonly fault: string
  /** The name of the lock that this row describes, or `all` if the row sums up all locks. */
  readonly lock: string
  readonly times: number
  readonly sections: number
  readonly overlapMs: number
  /**
   * The total time in ms for which mutual exclusion was violated because a fault had removed the lock's key.
   */
  readonly forcedMs: number
  /** The total time in ms for which mutual exclusion was violated because a failover had lost writes. */
  readonly expectedMs: number
  readonly lateWrites: number
  /** The number of writes that another writer overwrote without having read them. */
  readonly lostUpdates: number
  readonly losses: number
  /**
   * The worst delay in notifying a holder that its lease had expired. The delay counts from the earliest
   * moment at which another caller could get the lock, so a negative value means that the notification came
   * in time.
   */
  readonly latestSignalMs: number | undefined
  /** The longest time for which the lock was unheld after the fault ended. */
  readonly idleMs: number | undefined
  /** Holds and queue entries that stayed on the server too long after their calls had ended. */
  readonly leftOvers: number
}

interface FaultPeriod extends Span {
  readonly fault: string
}

/**
 * Returns the rows of the summary table: one for each fault, summed over all locks, and then one for each
 * lock, summed over all faults.
 */
export function measures(history: History): Measures[] {
  const periods = periodsOf(history)
  const analysis = analyseHistory(history)
  const faultNames = [...new Set(periods.map(({ fault }) => fault))]
  const lockNames = history.config.locks.map(({ name }) => name)
  const rowNames = [...lockNames, ...analysis.rounds.keys()]
  return [
    ...faultNames.map((fault) => {
      const faultPeriods = periods.filter((period) => period.fault === fault)
      return measureLocks(history, analysis, { fault, lock: 'all', locks: rowNames, periods: faultPeriods })
    }),
    ...lockNames.map((lock) =>
      measureLocks(history, analysis, { fault: 'all', lock, locks: [lock], periods }),
    ),
    ...[...analysis.rounds.keys()].map((lock) => measureRounds(analysis, { fault: 'all', lock, periods })),
  ]
}

/** Returns one row for each combination of fault and lock. */
export const measuresByFaultAndLock = cachePerHistory((history): readonly Measures[] => {
  const periods = periodsOf(history)
  const analysis = analyseHistory(history)
  return [...new Set(periods.map(({ fault }) => fault))].sort().flatMap((fault) => {
    const faultPeriods = periods.filter((period) => period.fault === fault)
    return [
      ...history.config.locks.map(({ name }) =>
        measureLocks(history, analysis, { fault, lock: name, locks: [name], periods: faultPeriods }),
      ),
      ...[...analysis.rounds.keys()].map((lock) =>
        measureRounds(analysis, { fault, lock, periods: faultPeriods }),
      ),
    ]
  })
})

interface Analysis {
  readonly overlaps: readonly ReportedOverlap[]
  readonly latenesses: readonly LossSignalDelay[]
  readonly regrants: ReturnType<typeof measureRegrants>
  readonly lost: readonly Hold[]
  readonly orphans: readonly Finding[]
  readonly rounds: ReadonlyMap<string, readonly Round[]>
}

function analyseHistory(history: History): Analysis {
  return {
    overlaps: overlapsOf(history),
    latenesses: measureLateness(history),
    regrants: measureRegrants(history),
    lost: lostUpdates(history.holds),
    orphans: checkOrphanedOwners(history),
    rounds: roundsOf(history),
  }
}

interface RowScope {
  readonly fault: string
  readonly lock: string
  readonly locks: readonly string[]
  readonly periods: readonly FaultPeriod[]
}

function isInAnyPeriod(periods: readonly FaultPeriod[], timeMs: number): boolean {
  return periods.some(({ from, to }) => from <= timeMs && timeMs < to)
}

/**
 * Returns the table row for the tests of latches, of semaphores without leases, or of waking a waiter. These
 * tests record no lost leases and no writes, so those columns are empty.
 */
function measureRounds(analysis: Analysis, { fault, lock, periods }: Omit<RowScope, 'locks'>): Measures {
  const rounds = (analysis.rounds.get(lock) ?? []).filter(({ from }) => isInAnyPeriod(periods, from))
  return {
    ...{ fault, lock, times: periods.length, sections: rounds.length },
    ...{ lateWrites: 0, lostUpdates: 0, losses: 0, latestSignalMs: undefined },
    ...sumOverlapDurations(analysis, [lock], periods),
    idleMs: largest(rounds.flatMap(({ idleMs }) => idleMs ?? [])),
    leftOvers: sum(rounds.map(({ leftOvers = 0 }) => leftOvers)),
  }
}

function measureLocks(
  history: History,
  analysis: Analysis,
  { fault, lock, locks, periods }: RowScope,
): Measures {
  const faultNames = new Set(periods.map((period) => period.fault))
  const isInPeriods = (timeMs: number): boolean => isInAnyPeriod(periods, timeMs)
  const holds = locks
    .flatMap((name) => history.holdsOf(name))
    .filter(({ grantedAt }) => isInPeriods(grantedAt))
  const lossSignals = analysis.latenesses.filter(
    ({ hold, at }) => locks.includes(hold.lock) && isInPeriods(at),
  )
  const regrantsAfterFaults = analysis.regrants.filter(
    (regrant) => locks.includes(regrant.lock) && faultNames.has(regrant.fault.fault),
  )
  return {
    fault,
    lock,
    times: periods.length,
    sections: holds.filter(({ attempt }) => attempt.parent === undefined).length,
    ...sumOverlapDurations(analysis, locks, periods),
    lateWrites: countWrites(history, holds).late,
    lostUpdates: analysis.lost.filter((hold) => holds.includes(hold)).length,
    losses: lossSignals.length,
    latestSignalMs: largest(lossSignals.map(({ ms }) => ms)),
    idleMs: largest(regrantsAfterFaults.map(({ idleMs }) => idleMs)),
    leftOvers: analysis.orphans.filter(({ lock: on = '', at }) => locks.includes(on) && isInPeriods(at))
      .length,
  }
}

function sumOverlapDurations(
  { overlaps }: Analysis,
  rowNames: readonly string[],
  periods: readonly FaultPeriod[],
): Pick<Measures, 'overlapMs' | 'forcedMs' | 'expectedMs'> {
  const matchingOverlaps = overlaps.filter(
    (overlap) => rowNames.includes(overlap.row) && isInAnyPeriod(periods, attributionTime(overlap)),
  )
  return {
    overlapMs: totalMs(matchingOverlaps.filter(({ cause }) => cause === undefined)),
    forcedMs: totalMs(matchingOverlaps.filter(({ cause }) => cause?.why === 'removed')),
    expectedMs: totalMs(
      matchingOverlaps.filter(({ cause }) => cause !== undefined && cause.why !== 'removed'),
    ),
  }
}

/**
 * Returns the name of the fault that caused an overlap. For an unexplained overlap, returns the last fault
 * before it.
 */
export function faultOf({ faults }: History, overlap: ReportedOverlap): string {
  return (
    faults.filter(({ from }) => from <= attributionTime(overlap)).at(-1)?.fault ?? 'before the first fault'
  )
}

function periodsOf({ faults, end }: History): FaultPeriod[] {
  return faults.map(({ fault, from }, i) => ({ fault, from, to: faults[i + 1]?.from ?? end }))
}

/**
 * Percentiles of the delay in notifying holders that their leases had expired. Each delay is in ms, and
 * counts from the earliest moment at which another caller could get the lock.
 */
export interface LossSignalTimes {
  readonly count: number
  readonly p50: number
  readonly p99: number
  readonly max: number
  /**
   * The longest delay in notifying a holder of a lost lease, excluding any time in which the holder's process
   * was stalled.
   */
  readonly runningMax: number
}

export function lossSignalTimes(history: History): LossSignalTimes | undefined {
  const lossSignalDelays = measureLateness(history)
  if (lossSignalDelays.length === 0) return undefined
  const delaysMs = lossSignalDelays.map(({ ms }) => ms)
  return {
    count: lossSignalDelays.length,
    p50: percentile(delaysMs, 0.5),
    p99: percentile(delaysMs, 0.99),
    max: Math.max(...delaysMs),
    runningMax: Math.max(...lossSignalDelays.map(({ runningMs }) => runningMs)),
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
  readonly writes: ReturnType<typeof countWrites>
}

export function totals(history: History): Totals {
  const attempts = [...history.attempts.values()]
  const topLevelHolds = history.holds.filter(({ attempt }) => attempt.whole === undefined)
  const sections = topLevelHolds.filter(({ attempt }) => attempt.parent === undefined).length
  return {
    sections,
    nested: topLevelHolds.length - sections,
    faults: history.faults.length,
    processes: history.clientByProcess.size,
    refusals: countByLabel(attempts.map(({ refusal }) => refusal)),
    losses: countByLabel(history.holds.map(({ lost }: Hold) => lost?.reason)),
    writes: countWrites(history, history.holds),
  }
}

function countByLabel(labels: readonly (string | undefined)[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const label of labels) if (label !== undefined) counts.set(label, (counts.get(label) ?? 0) + 1)
  return counts
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0)
}

function largest(values: readonly number[]): number | undefined {
  return values.length === 0 ? undefined : Math.max(...values)
}
