/** Measures acquiring and releasing uncontended locks, with one caller and with many. */
import { onRedis, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  type AimResult,
  formatNumber,
  interleave,
  formatEstimate,
  bestPoints,
  ratio,
  labelOf,
} from '../support/case.js'
import type { Chart, Findings, Measured, Table } from '../support/case.js'
import { atLeast } from '../support/aims.js'
import { measureServerLimit } from '../support/redis-benchmark.js'
import { inShortSlices, WARM_UP_WORKLOAD } from '../support/pairs.js'
import { Worker } from '../support/processes.js'
import { REDISSON, startRedisson } from '../support/redisson.js'
import { best, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

interface SliceResult {
  readonly perSecond: number
  readonly cpuMicros: number
}

type Series = Measured<SliceResult>

interface Workload {
  readonly callers: number
  readonly sliceMs: number
}

/**
 * The Redis clients to measure. All libraries that use the same client run in one process, because speed
 * differences between processes would distort the comparison.
 */
const CLIENTS = ['ioredis', 'node-redis'] as const

const RATE_METRIC: Metric<SliceResult> = { name: 'pairs/s', of: ({ perSecond }) => perSecond }
const CPU_METRIC: Metric<SliceResult> = {
  name: 'client CPU, µs per pair',
  of: ({ cpuMicros }) => cpuMicros,
  lowerIsBetter: true,
}

function selectContenders(
  client: Contender['client'],
  { quick, isSelected }: BenchContext,
): readonly Contender[] {
  return onRedis
    .filter((contender) => contender.client === client && contender.only !== 'waiting')
    .flatMap((contender) => (quick ? contender : withPipelining(contender)))
    .filter(isSelected)
}

async function measureContenders(
  bench: BenchContext,
  client: Contender['client'],
  callers: number,
): Promise<readonly Series[]> {
  const includesRedisson = client === 'ioredis' && callers === 1 && bench.isSelected(REDISSON)
  await using redisson = includesRedisson ? await startRedisson(bench.server, 1) : undefined
  const nodeContenders = selectContenders(client, bench).filter(
    ({ setting }) => callers === 1 || setting !== 'silent',
  )
  const contenders = [...nodeContenders, ...(redisson === undefined ? [] : [REDISSON])]
  await using worker = new Worker()
  await worker.call('pairs', 'prepare', { contenders: nodeContenders, url: bench.server.url })
  const runSlice = async (contender: Contender, { callers, sliceMs }: Workload): Promise<SliceResult> => {
    if (contender === REDISSON && redisson !== undefined)
      return { perSecond: await redisson.pairs(sliceMs), cpuMicros: NaN }
    const jobInput = { index: contenders.indexOf(contender), callers, sliceMs }
    return (await worker.call('pairs', 'slice', jobInput)) as SliceResult
  }
  for (const contender of contenders) await runSlice(contender, WARM_UP_WORKLOAD)
  const { rounds, sliceMs } = inShortSlices(bench)
  return await interleave(contenders, { ...bench, rounds }, (contender) =>
    runSlice(contender, { callers, sliceMs }),
  )
}

function findHoldfastSeries(allSeries: readonly Series[], setting: string): Series | undefined {
  return allSeries.find(({ contender }) => contender.kind === 'ours' && contender.setting === setting)
}

/** Returns the best-performing measurement series of the library whose adapter is in `file`. */
function findBestSeries(allSeries: readonly Series[], file: string): Series | undefined {
  return best(
    allSeries.filter(({ contender }) => contender.file === file),
    RATE_METRIC,
  )
}

function buildTable({ callers, all, serverLimit }: Measurement): Table {
  const rows = all.map((series): Table['rows'][number] => {
    const baseline = findBestSeries(
      all.filter(({ contender }) => contender.client === series.contender.client),
      'set-nx',
    )
    return [
      labelOf(series.contender),
      formatNumber(median(series.rounds.map(RATE_METRIC.of))),
      baseline === undefined ? '' : formatEstimate(ratio(series, baseline, RATE_METRIC.of), 3),
      formatNumber(median(series.rounds.map(CPU_METRIC.of)), 1),
    ]
  })
  if (serverLimit !== undefined)
    rows.push(['redis-benchmark, two scripts per pair', formatNumber(serverLimit), '', ''])
  const heading = callers === 1 ? 'one caller' : `${formatNumber(callers)} callers, each on its own lock`
  return {
    title: heading,
    columns: [RATE_METRIC.name, 'ratio to best SET NX (95 % CI)', CPU_METRIC.name],
    rows,
  }
}

/** Evaluates a throughput target: `series` must reach at least `factor` times the rate of `reference`. */
function evaluateRateAim(
  series: Series | undefined,
  referenceSeries: Series | undefined,
  minRatio: number,
): AimResult | undefined {
  if (series === undefined || referenceSeries === undefined) return undefined
  const name = referenceSeries.contender.file === 'set-nx' ? 'the baseline' : referenceSeries.contender.name
  const setting = referenceSeries.contender.pipelining ? ', with pipelining' : ''
  const aimLabel = `${labelOf(series.contender)} ${minRatio === 1 ? 'ahead of' : `≥ ${minRatio} ×`} ${name}${setting}`
  return atLeast(aimLabel, ratio(series, referenceSeries, RATE_METRIC.of), minRatio, 3)
}

function evaluateBestPeerAim(allSeries: readonly Series[]): AimResult | undefined {
  const peers = allSeries.filter(({ contender }) => contender.kind === 'peer' && contender !== REDISSON)
  const result = evaluateRateAim(findHoldfastSeries(allSeries, 'mutex'), best(peers, RATE_METRIC), 1)
  return result && { ...result, aim: `${result.aim}, the best peer` }
}

function buildChart(callers: number, allSeries: readonly Series[]): Chart {
  return {
    file: `free-${callers}`,
    title: callers === 1 ? 'No contention, one caller' : `No contention, ${formatNumber(callers)} callers`,
    value: 'acquire/release pairs per second',
    points: bestPoints(allSeries, {
      value: ({ rounds }) => median(rounds.map(({ perSecond }) => perSecond)),
    }),
  }
}

interface Measurement {
  readonly callers: number
  readonly all: readonly Series[]
  readonly aims: readonly AimResult[]
  /** The server's upper limit in pairs per second, according to redis-benchmark. */
  readonly serverLimit: number | undefined
}

interface CaseDefinition {
  readonly name: string
  readonly title: string
  readonly description: string
  readonly callers: readonly number[]
  readonly evaluate: (
    allSeries: readonly Series[],
    client: Contender['client'],
  ) => readonly (AimResult | undefined)[]
}

function defineUncontendedCase({ callers, evaluate, ...rest }: CaseDefinition): Case {
  const run = async (bench: BenchContext): Promise<Findings> => {
    const measurements: Measurement[] = []
    for (const callerCount of callers) {
      const series: Series[] = []
      const aims: AimResult[] = []
      for (const client of CLIENTS) {
        const allSeries = await measureContenders(bench, client, callerCount)
        series.push(...allSeries)
        const aimResults = evaluate(allSeries, client).filter((result) => result !== undefined)
        aims.push(
          ...aimResults.map((result) =>
            callerCount === 1
              ? result
              : { ...result, aim: `${formatNumber(callerCount)} callers: ${result.aim}` },
          ),
        )
      }
      measurements.push({
        callers: callerCount,
        all: series,
        aims,
        serverLimit: await measureServerLimit(bench.server, callerCount),
      })
    }
    return {
      aims: measurements.flatMap(({ aims }) => aims),
      tables: measurements.map(buildTable),
      charts: measurements.map(({ callers, all }) => buildChart(callers, all)),
      raw: measurements,
    }
  }
  return { ...rest, run }
}

export const sequential = defineUncontendedCase({
  name: 'sequential',
  title: 'One caller, no contention',
  description:
    'One caller acquires and releases an uncontended lock, with the watchdog enabled. The baseline is the plain client with `SET NX PX` and a compare-and-delete script.',
  callers: [1],
  evaluate: (allSeries) => [
    evaluateRateAim(findHoldfastSeries(allSeries, 'lock'), findBestSeries(allSeries, 'first-release'), 0.95),
    evaluateBestPeerAim(allSeries),
  ],
})

export const concurrent = defineUncontendedCase({
  name: 'concurrent',
  title: 'Many callers, no contention',
  description:
    '64 or 1,000 callers in one process each acquire and release their own lock. Holdfast batches the calls of one event loop iteration into shared commands.',
  callers: [64, 1_000],
  evaluate: (allSeries, client) => [
    evaluateRateAim(
      findHoldfastSeries(allSeries, 'lock'),
      findBestSeries(allSeries, 'set-nx'),
      client === 'ioredis' ? 0.9 : 0.75,
    ),
  ],
})
