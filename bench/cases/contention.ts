/** Measures many callers in several processes that contend for one lock and release it immediately. */
import { FIXED_LEASE_LOCK, LOCK, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  type AimResult,
  formatNumber,
  bestPoints,
  ratio,
  labelOf,
  mergeFindings,
} from '../support/case.js'
import type { Chart, Findings, Measured, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/aims.js'
import { runContention } from '../support/contention.js'
import type { ContentionResult } from '../support/timeline.js'
import { Workers } from '../support/processes.js'
import { participantsOf, REDISSON, startRedisson } from '../support/redisson.js'
import { waitingContenders, best, measureBest, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

const PROCESS_COUNTS = [2, 4]
const CALLERS_PER_PROCESS = 16
const MIN_RATIO_TO_BEST_PEER = 10

type Series = Measured<ContentionResult>

const RATE_METRIC: Metric<ContentionResult> = {
  name: 'to another caller/s',
  of: ({ toOtherCaller }) => toOtherCaller,
}
const P99_METRIC: Metric<ContentionResult> = {
  name: 'p99 ms',
  of: ({ waits }) => waits.p99,
  lowerIsBetter: true,
}

function selectContenders({ quick, isSelected }: BenchContext): readonly Contender[] {
  return [FIXED_LEASE_LOCK, ...waitingContenders()]
    .flatMap((contender) => (quick ? contender : withPipelining(contender)))
    .filter(isSelected)
}

function medianOf(series: Series, getValue: (result: ContentionResult) => number): number {
  return median(series.rounds.map(getValue))
}

function sumOverRounds(series: Series, getValue: (result: ContentionResult) => number): number {
  return series.rounds.reduce((sum, result) => sum + getValue(result), 0)
}

/**
 * Measures unfairness. Sums the grants of each caller or process over all rounds, and returns the highest
 * total divided by the lowest.
 */
function grantImbalance(series: Series, getValue: (result: ContentionResult) => readonly number[]): number {
  const grantTotals = (series.rounds[0] === undefined ? [] : getValue(series.rounds[0])).map((_, i) =>
    sumOverRounds(series, (result) => getValue(result)[i] ?? 0),
  )
  return Math.max(...grantTotals) / Math.min(...grantTotals)
}

function longestWaitMs(series: Series): number {
  return Math.max(...series.rounds.map(({ waits }) => waits.max))
}

/** Returns the percentage of lock grants that went to a different process than the previous grant. */
function crossProcessPercent(series: Series): number {
  return (
    (100 * sumOverRounds(series, ({ toOtherProcess }) => toOtherProcess)) /
    sumOverRounds(series, ({ granted }) => granted)
  )
}

function buildTable(processes: number, allSeries: readonly Series[]): Table {
  const columns: Record<string, (series: Series) => string> = {
    [RATE_METRIC.name]: (series) => formatNumber(medianOf(series, RATE_METRIC.of)),
    'to another process/s': (series) =>
      formatNumber(medianOf(series, ({ toOtherProcess }) => toOtherProcess)),
    'grants/s': (series) => formatNumber(medianOf(series, ({ granted }) => granted)),
    'to another process, %': (series) => formatNumber(crossProcessPercent(series), 1),
    'commands per grant': (series) =>
      formatNumber(
        medianOf(series, ({ sent }) => sent),
        2,
      ),
    'p50 ms': (series) =>
      formatNumber(
        medianOf(series, ({ waits }) => waits.p50),
        1,
      ),
    [P99_METRIC.name]: (series) => formatNumber(medianOf(series, P99_METRIC.of), 1),
    'longest ms': (series) => formatNumber(longestWaitMs(series), 1),
    'callers, most/least': (series) =>
      formatNumber(
        grantImbalance(series, ({ perCaller }) => perCaller),
        1,
      ),
    'processes, most/least': (series) =>
      formatNumber(
        grantImbalance(series, ({ perProcess }) => perProcess),
        1,
      ),
  }
  const rows = allSeries.map((series): Table['rows'][number] => [
    labelOf(series.contender) + (sumOverRounds(series, ({ stuck }) => stuck) > 0 ? ', callers stuck' : ''),
    ...Object.values(columns).map((formatCell) => formatCell(series)),
  ])
  return {
    title: `${processes} processes × ${CALLERS_PER_PROCESS} callers, one lock, holds of 0 ms`,
    columns: Object.keys(columns),
    rows,
  }
}

/** Picks the results of the libraries and settings that this benchmark's performance targets compare. */
function pickComparedSeries(allSeries: readonly Series[]) {
  const findSeries = (wantedContender: Contender): Series | undefined =>
    allSeries.find(({ contender }) => labelOf(contender) === labelOf(wantedContender))
  const peers = allSeries.filter(({ contender }) => contender.kind === 'peer')
  return {
    lock: findSeries(LOCK),
    leased: findSeries(FIXED_LEASE_LOCK),
    queue: best(
      allSeries.filter(({ contender }) => contender.file === 'blpop-queue'),
      RATE_METRIC,
    ),
    fastest: best(peers, RATE_METRIC),
    lowestP99: best(peers, P99_METRIC),
  }
}

function evaluateRateAim(
  series: Series | undefined,
  referenceSeries: Series | undefined,
  minRatio: number,
): AimResult | undefined {
  if (series === undefined || referenceSeries === undefined) return undefined
  const aimLabel = `${series.contender.name} ≥ ${minRatio} × ${labelOf(referenceSeries.contender)}`
  return atLeast(aimLabel, ratio(series, referenceSeries, RATE_METRIC.of), minRatio)
}

function evaluateAims(processes: number, allSeries: readonly Series[]): readonly AimResult[] {
  const { lock, leased, queue, fastest, lowestP99 } = pickComparedSeries(allSeries)
  if (lock === undefined) return []
  const aimResults = [
    evaluateRateAim(lock, fastest, MIN_RATIO_TO_BEST_PEER),
    evaluateRateAim(lock, queue, 1),
    evaluateRateAim(leased, fastest, MIN_RATIO_TO_BEST_PEER),
    evaluateRateAim(leased, queue, 1),
    lowestP99 &&
      atMost(`p99 wait ≤ 1 × ${labelOf(lowestP99.contender)}`, ratio(lock, lowestP99, P99_METRIC.of), 1),
  ]
  return aimResults
    .filter((result) => result !== undefined)
    .map((result) => ({ ...result, aim: `${processes} processes: ${result.aim}` }))
}

function buildRemark(processes: number, allSeries: readonly Series[]): string {
  const { lock, leased, queue, fastest } = pickComparedSeries(allSeries)
  const crossProcessDescriptions = [lock, leased, fastest, queue]
    .filter((series) => series !== undefined)
    .map((series) => {
      const crossProcessRate = formatNumber(medianOf(series, ({ toOtherProcess }) => toOtherProcess))
      return `${series.contender.name}: ${formatNumber(crossProcessPercent(series))} % (${crossProcessRate} per second)`
    })
  return `Share of grants that move to another process, with ${processes} processes. ${crossProcessDescriptions.join('; ')}.`
}

function buildChart(processes: number, allSeries: readonly Series[]): Chart {
  return {
    file: `contention-${processes}`,
    title: `One lock, ${processes} processes × ${CALLERS_PER_PROCESS} callers`,
    value: 'grants to another caller, per second',
    logarithmic: true,
    points: bestPoints(allSeries, {
      value: (series) => medianOf(series, ({ toOtherCaller }) => toOtherCaller),
    }),
  }
}

export const contention: Case = {
  name: 'contention',
  title: 'Contention for one lock',
  description:
    'In each of 2 or 4 processes, 16 callers acquire and release one lock as fast as they can. Only grants to a different caller count, because a caller that re-acquires its own lock keeps all others waiting. `Lock` passes most grants between callers of one process without a command. So does a lock with a `leaseTime`, which is the kind of lease that most peers use.',
  async run(bench): Promise<Findings> {
    const { server, sliceMs, isSelected } = bench
    const maxProcesses = Math.max(...PROCESS_COUNTS)
    await using workers = new Workers(maxProcesses)
    await using redisson = isSelected(REDISSON) ? await startRedisson(server, maxProcesses) : undefined
    const contenders = [...selectContenders(bench), ...(redisson === undefined ? [] : [REDISSON])]
    const partialFindings: Findings[] = []
    // Start with the highest process count, so that a single warm-up covers every process.
    for (const processes of [...PROCESS_COUNTS].reverse()) {
      const options = { processes, callers: CALLERS_PER_PROCESS, locks: 1, sliceMs, holdMs: 0, pauseMs: 0 }
      const run = (contender: Contender): Promise<ContentionResult> => {
        const participants = participantsOf(contender, { workers, redisson })
        return runContention({ server, participants }, contender, options)
      }
      const { all, trials } = await measureBest(bench, {
        contenders,
        metrics: [RATE_METRIC, P99_METRIC],
        run,
      })
      partialFindings.unshift({
        aims: evaluateAims(processes, all),
        remarks: [buildRemark(processes, all)],
        tables: [buildTable(processes, all), trials],
        charts: [buildChart(processes, all)],
        raw: all,
      })
    }
    return mergeFindings(partialFindings)
  },
}
