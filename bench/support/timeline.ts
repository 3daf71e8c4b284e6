/** Analyses the timelines of callers that contended for locks. All timestamps come from one clock. */
import { verify } from './verify.mjs'
import { quantile } from './statistics.ts'
import type { Metric } from './table.ts'

export interface ContentionOptions {
  readonly processes: number
  /** How many callers each process has for each lock. */
  readonly callers: number
  readonly locks: number
  readonly sliceMs: number
  readonly holdMs: number
  /** How long a caller pauses after each release. */
  readonly pauseMs: number
}

/** The timestamps that one process recorded. The four typed arrays have one element per grant. */
export interface Timeline {
  readonly caller: Float64Array
  readonly requestedAt: Float64Array
  readonly acquiredAt: Float64Array
  readonly releasedAt: Float64Array
  /** The request times of callers that were still waiting at the end. */
  readonly waitingSince: readonly number[]
}

interface Grant {
  readonly process: number
  readonly caller: string
  readonly requestedAt: number
  readonly acquiredAt: number
  readonly releasedAt: number
}

export interface ContentionResult {
  /** Grants per second. */
  readonly granted: number
  /** Grants per second that went to a different caller than the previous grant. */
  readonly toOtherCaller: number
  /** Grants per second that went to a different process than the previous grant. */
  readonly toOtherProcess: number
  readonly waits: { readonly p50: number; readonly p99: number }
  /**
   * Hand-over latencies in ms, from the start of a release until a waiter in another process holds the lock.
   */
  readonly handOvers: readonly number[]
  /** The highest number of simultaneous holders of one lock. */
  readonly maxHolders: number
  /**
   * The number of callers that still had not acquired the lock when the extra wait after the round timed out.
   */
  readonly stuck: number
}

/** A round's options and its measured interval. */
export interface RoundInfo extends ContentionOptions {
  readonly from: number
  readonly to: number
}

/**
 * A caller counts as a waiter only if it requested the lock well before the previous holder released it. This
 * is the required lead time, as a fraction of the hold time.
 */
const MIN_WAIT_FRACTION = 0.2
/**
 * When the lock moves to another process, the new holder should already have been waiting. A round is valid
 * if that is true for at least this fraction of the moves. The fraction is below 1 because a stalled process
 * may request the lock late.
 */
const MIN_HAND_OVER_FRACTION = 0.8

/** Returns a column of wake-up times. They are pooled, because one round has too few for a percentile. */
export function wakeUpMetric(percentile: number, decimals: number): Metric<ContentionResult> {
  const of = (rounds: readonly ContentionResult[]): number =>
    quantile(
      rounds.flatMap(({ handOvers }) => handOvers),
      percentile / 100,
    )
  return { name: `wake-up p${percentile} ms`, decimals, better: 'lower', of }
}

/** Throws if the object had more simultaneous holders than it allows. */
export function verifyExclusion({ maxHolders }: ContentionResult, allowedHolders = 1): void {
  verify(
    maxHolders <= allowedHolders,
    `expected at most ${allowedHolders} simultaneous holders, but found ${maxHolders}`,
  )
}

/** Throws unless the lock moved between processes, mostly to callers that were already waiting. */
export function verifyWaiting({ toOtherProcess, handOvers }: ContentionResult, sliceMs: number): void {
  const crossProcessGrantCount = Math.round((toOtherProcess * sliceMs) / 1_000)
  verify(
    crossProcessGrantCount > 0 && handOvers.length >= crossProcessGrantCount * MIN_HAND_OVER_FRACTION,
    `only ${handOvers.length} of ${crossProcessGrantCount} cross-process grants went to a caller that was already waiting`,
  )
}

/** Computes throughput and latency from the timelines of all processes. */
export function analyzeRound(timelines: readonly Timeline[], round: RoundInfo): ContentionResult {
  const { from, to, callers, locks, sliceMs } = round
  const allGrants = timelines.flatMap(extractGrants)
  const lockStats = Array.from({ length: locks }, (_, lock) => {
    const lockGrants = allGrants.filter(({ caller }) => getLockIndex(caller, callers) === lock)
    return analyzeLock(
      lockGrants.sort((a, b) => a.acquiredAt - b.acquiredAt),
      round,
    )
  })
  const measuredGrants = allGrants.filter(({ acquiredAt }) => acquiredAt >= from && acquiredAt < to)
  const waits = listWaits(timelines, round)
  const roundsPerSecond = 1_000 / sliceMs
  const sumOverLocks = (getValue: (stats: LockStats) => number): number =>
    lockStats.reduce((total, stats) => total + getValue(stats), 0)
  return {
    granted: measuredGrants.length * roundsPerSecond,
    toOtherCaller: sumOverLocks(({ toOtherCaller }) => toOtherCaller) * roundsPerSecond,
    toOtherProcess: sumOverLocks(({ toOtherProcess }) => toOtherProcess) * roundsPerSecond,
    waits: { p50: quantile(waits, 0.5), p99: quantile(waits, 0.99) },
    handOvers: lockStats.flatMap(({ handOvers }) => handOvers),
    maxHolders: Math.max(...lockStats.map(({ maxHolders }) => maxHolders)),
    stuck: timelines.reduce((total, { waitingSince }) => total + waitingSince.length, 0),
  }
}

/** Returns a round's waits in ms. If a caller is still waiting when the round ends, its wait counts up to then. */
export function listWaits(timelines: readonly Timeline[], { from, to }: RoundInfo): readonly number[] {
  return [
    ...timelines
      .flatMap(extractGrants)
      .filter(({ requestedAt, acquiredAt }) => requestedAt < to && acquiredAt >= from)
      .map(({ requestedAt, acquiredAt }) => Math.min(acquiredAt, to) - requestedAt),
    ...timelines.flatMap(({ waitingSince }) => waitingSince.map((requestedAt) => to - requestedAt)),
  ]
}

function extractGrants({ caller, requestedAt, acquiredAt, releasedAt }: Timeline, process: number): Grant[] {
  return Array.from(caller, (callerIndex, i) => ({
    process,
    caller: `${process}:${callerIndex}`,
    requestedAt: requestedAt[i] ?? NaN,
    acquiredAt: acquiredAt[i] ?? NaN,
    releasedAt: releasedAt[i] ?? NaN,
  }))
}

function getLockIndex(caller: string, callers: number): number {
  return Math.floor(Number(caller.slice(caller.indexOf(':') + 1)) / callers)
}

interface LockStats {
  readonly toOtherCaller: number
  readonly toOtherProcess: number
  readonly maxHolders: number
  readonly handOvers: readonly number[]
}

/** Analyses the grants of one lock, which must be sorted by time. */
function analyzeLock(grants: readonly Grant[], { from, to, holdMs }: RoundInfo): LockStats {
  let [toOtherCaller, toOtherProcess, maxHolders] = [0, 0, 0]
  const handOvers: number[] = []
  let holders: readonly Grant[] = []
  for (const grant of grants) {
    const previousGrant = holders.at(-1)
    holders = [...holders.filter(({ releasedAt }) => releasedAt > grant.acquiredAt), grant]
    maxHolders = Math.max(maxHolders, holders.length)
    if (previousGrant === undefined || grant.acquiredAt < from || grant.acquiredAt >= to) continue
    if (grant.caller !== previousGrant.caller) toOtherCaller += 1
    if (grant.process === previousGrant.process) continue
    toOtherProcess += 1
    if (grant.requestedAt < previousGrant.releasedAt - holdMs * MIN_WAIT_FRACTION)
      handOvers.push(grant.acquiredAt - previousGrant.releasedAt)
  }
  return { toOtherCaller, toOtherProcess, maxHolders, handOvers }
}
