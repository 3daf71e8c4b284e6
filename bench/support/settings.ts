/** Finds the best settings of each library, so that each is compared at its best. */
import { onRedis, type Contender } from '../contenders/index.mjs'
import { formatNumber, interleave, labelOf, type BenchContext, type Measured, type Table } from './case.js'
import { median } from './statistics.js'

/** The delays between attempts that each polling library is tried with. */
const RETRY_DELAYS_MS = [1, 5, 10, 20]
/**
 * The number of top-ranked configurations that are measured in full after the trial round. One trial is too
 * noisy to identify the single best configuration.
 */
const SHORTLIST_SIZE = 3

/** A value, such as throughput, that is computed from the result of each benchmark round. */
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
 * Returns two variants of a library that uses ioredis: with and without automatic pipelining. Holdfast gets
 * no pipelined variant, because on a single server it bypasses an otherwise empty pipeline.
 */
export function withPipelining(contender: Contender): readonly Contender[] {
  const supportsPipelining = contender.client === 'ioredis' && contender.kind !== 'ours'
  return supportsPipelining ? [contender, { ...contender, pipelining: true }] : [contender]
}

/** Returns the Redis contenders that can wait for a lock, with each retry delay. */
export function waitingContenders(): readonly Contender[] {
  return onRedis.filter(({ only }) => only !== 'free').flatMap(withRetryDelays)
}

/**
 * Returns a sort key for a contender's results, where a lower key is better. A contender without a measured
 * value sorts last.
 */
function sortKeyOf<Result>(
  { rounds }: Measured<Result>,
  { of, lowerIsBetter = false }: Metric<Result>,
): number {
  const value = median(rounds.map(of))
  if (Number.isNaN(value)) return Infinity
  return lowerIsBetter ? value : 1 / value
}

function rankSeries<Result>(
  allSeries: readonly Measured<Result>[],
  metric: Metric<Result>,
): Measured<Result>[] {
  return [...allSeries].sort((a, b) => sortKeyOf(a, metric) - sortKeyOf(b, metric))
}

/** Returns the results of the library configuration that has the best median value of `metric`. */
export function best<Result>(
  allSeries: readonly Measured<Result>[],
  metric: Metric<Result>,
): Measured<Result> | undefined {
  return rankSeries(allSeries, metric)[0]
}

function libraryOf({ name, client }: Contender): string {
  return `${name} (${client})`
}

/**
 * Selects the configurations to measure in full: the top few for each metric, plus each library's best
 * configuration according to the first metric.
 */
export function shortlist<Result>(
  trials: readonly Measured<Result>[],
  metrics: readonly Metric<Result>[],
): readonly Contender[] {
  const rankings = metrics.map((metric) => rankSeries(trials, metric).map(({ contender }) => contender))
  const topRankedTrials = rankings.flatMap((ranking) => ranking.slice(0, SHORTLIST_SIZE))
  const isBestOfLibrary = (contender: Contender): boolean =>
    rankings[0]?.find((otherContender) => libraryOf(otherContender) === libraryOf(contender)) === contender
  return trials
    .map(({ contender }) => contender)
    .filter((contender) => topRankedTrials.includes(contender) || isBestOfLibrary(contender))
}

interface MeasurementPlan<Result> {
  readonly contenders: readonly Contender[]
  readonly metrics: readonly Metric<Result>[]
  readonly run: (contender: Contender) => Promise<Result>
}

/**
 * Measures each library at its best settings. A single trial round first selects the best settings of each
 * competing library. The selected settings are then measured in full, together with Holdfast and the
 * baselines.
 */
export async function measureBest<Result>(
  bench: BenchContext,
  { contenders, metrics, run }: MeasurementPlan<Result>,
): Promise<{ readonly all: readonly Measured<Result>[]; readonly trials: Table }> {
  const candidates = contenders.filter(
    (contender) =>
      contender.kind === 'peer' &&
      contenders.some(
        (otherContender) =>
          otherContender !== contender && libraryOf(otherContender) === libraryOf(contender),
      ),
  )
  const trials = await interleave(candidates, { ...bench, rounds: 1 }, run)
  const shortlistedContenders = shortlist(trials, metrics)
  const contendersToMeasure = contenders.filter(
    (contender) => !candidates.includes(contender) || shortlistedContenders.includes(contender),
  )
  const rows = trials.map(({ contender, rounds }): Table['rows'][number] => [
    labelOf(contender),
    ...metrics.map(({ of, lowerIsBetter }) => formatNumber(median(rounds.map(of)), lowerIsBetter ? 1 : 0)),
  ])
  return {
    all: await interleave(contendersToMeasure, bench, run),
    trials: { title: 'Trial round for each setting', columns: metrics.map(({ name }) => name), rows },
  }
}
