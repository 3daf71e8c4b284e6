/** Finds the best settings of each library, so that each is compared at its best. */
import { onRedis, type Contender } from '../contenders/index.mjs'
import { formatNumber, interleave, labelOf, type BenchContext, type Measured, type Table } from './case.js'
import { median } from './statistics.js'

/** The delays between attempts that each polling library is tried with. */
const RETRY_DELAYS_MS = [1, 5, 10, 20]
/** One trial is noisy, so this many of the leading settings are measured, whatever their library. */
const SHORTLIST_SIZE = 3

/** A figure that is computed from each round's result. */
export interface Metric<Result> {
  readonly name: string
  readonly of: (result: Result) => number
  readonly lowerIsBetter?: boolean
}

/** Returns one variant of a polling contender per retry delay. Other contenders are returned unchanged. */
export function withRetryDelays(contender: Contender): readonly Contender[] {
  return contender.polls ? RETRY_DELAYS_MS.map((retryMs) => ({ ...contender, retryMs })) : [contender]
}

/**
 * Returns variants of a contender with and without the automatic pipelining of ioredis. Holdfast gets no
 * variant, because it bypasses pipelining on a single server unless the application has commands queued.
 */
export function withPipelining(contender: Contender): readonly Contender[] {
  const applies = contender.client === 'ioredis' && contender.kind !== 'ours'
  return applies ? [contender, { ...contender, pipelining: true }] : [contender]
}

/** Returns the Redis contenders that can wait for a lock, with each retry delay. */
export function waitingContenders(): readonly Contender[] {
  return onRedis.filter(({ only }) => only !== 'free').flatMap(withRetryDelays)
}

/** Returns a sort key for which lower is better. A series without a figure sorts last. */
function cost<Result>({ rounds }: Measured<Result>, { of, lowerIsBetter = false }: Metric<Result>): number {
  const value = median(rounds.map(of))
  if (Number.isNaN(value)) return Infinity
  return lowerIsBetter ? value : 1 / value
}

function ranked<Result>(all: readonly Measured<Result>[], metric: Metric<Result>): Measured<Result>[] {
  return [...all].sort((a, b) => cost(a, metric) - cost(b, metric))
}

/** Returns the series with the best median. */
export function best<Result>(
  all: readonly Measured<Result>[],
  metric: Metric<Result>,
): Measured<Result> | undefined {
  return ranked(all, metric)[0]
}

function library({ name, client }: Contender): string {
  return `${name} (${client})`
}

/** Selects the leading settings by each metric, and each library's best setting by the first metric. */
export function shortlist<Result>(
  trials: readonly Measured<Result>[],
  metrics: readonly Metric<Result>[],
): readonly Contender[] {
  const rankings = metrics.map((metric) => ranked(trials, metric).map(({ contender }) => contender))
  const leaders = rankings.flatMap((ranking) => ranking.slice(0, SHORTLIST_SIZE))
  const isBestOfLibrary = (one: Contender): boolean =>
    rankings[0]?.find((other) => library(other) === library(one)) === one
  return trials
    .map(({ contender }) => contender)
    .filter((one) => leaders.includes(one) || isBestOfLibrary(one))
}

interface Plan<Result> {
  readonly contenders: readonly Contender[]
  readonly metrics: readonly Metric<Result>[]
  readonly run: (contender: Contender) => Promise<Result>
}

/** Gives each setting of a peer one trial, then measures the shortlist and all other contenders in rounds. */
export async function measureBest<Result>(
  bench: BenchContext,
  { contenders, metrics, run }: Plan<Result>,
): Promise<{ readonly all: readonly Measured<Result>[]; readonly trials: Table }> {
  const candidates = contenders.filter(
    (one) =>
      one.kind === 'peer' && contenders.some((other) => other !== one && library(other) === library(one)),
  )
  const trials = await interleave(candidates, { ...bench, rounds: 1 }, run)
  const chosen = shortlist(trials, metrics)
  const entrants = contenders.filter((one) => !candidates.includes(one) || chosen.includes(one))
  const rows = trials.map(({ contender, rounds }): Table['rows'][number] => [
    labelOf(contender),
    ...metrics.map(({ of, lowerIsBetter }) => formatNumber(median(rounds.map(of)), lowerIsBetter ? 1 : 0)),
  ])
  return {
    all: await interleave(entrants, bench, run),
    trials: { title: 'Trial round for each setting', columns: metrics.map(({ name }) => name), rows },
  }
}
