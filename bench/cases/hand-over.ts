/** Measures the time from a release in one process to the next acquisition in another. */
import { LOCK, type Contender } from '../contenders/index.mjs'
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
import type { Findings, Measured, Table } from '../support/case.js'
import { atMost } from '../support/aims.js'
import { runContention, type Participants } from '../support/contention.js'
import { verifyWaiting } from '../support/timeline.js'
import { Workers } from '../support/processes.js'
import { participantsOf, REDISSON, startRedisson } from '../support/redisson.js'
import { waitingContenders, measureBest, type Metric } from '../support/settings.js'
import { bootstrap, median, quantile } from '../support/statistics.js'

/**
 * The number of processes and locks in one measurement. Using more locks yields more latency samples per
 * round.
 */
interface Scenario {
  readonly processes: number
  readonly locks: number
  readonly file: string
}

const HOLD_MS = 50
/**
 * Each round runs this many times longer than the standard round (`sliceMs`), so that it records enough lock
 * hand-overs between processes.
 */
const SLICES_PER_ROUND = 2
const SCENARIOS: readonly Scenario[] = [
  { processes: 2, locks: 4, file: 'hand-over' },
  { processes: 4, locks: 8, file: 'hand-over-4' },
]
/**
 * The longest retry delay with which polling libraries are measured. A longer delay would only leave the lock
 * idle.
 */
const MAX_RETRY_MS = 5
const MAX_RATIO_TO_BASELINE = 1.2

const MESSAGE_BASELINE: Contender = {
  name: 'a message and one script',
  kind: 'baseline',
  file: 'publish-baseline',
  client: 'ioredis',
  setting: 'default',
}

/** The latency of each hand-over in a round, in ms. */
type Latencies = readonly number[]
type Series = Measured<Latencies>

const P99_METRIC: Metric<Latencies> = {
  name: 'p99 ms',
  of: (latencies) => quantile(latencies, 0.99),
  lowerIsBetter: true,
}

async function measureBaseline(
  { server, sliceMs }: BenchContext,
  workers: Workers,
  { processes }: Scenario,
): Promise<Latencies> {
  const pids = await workers.call(processes, 'publish-baseline', 'open', { url: server.url })
  const endAt = Number(process.hrtime.bigint()) / 1e6 + sliceMs * SLICES_PER_ROUND
  const latenciesByProcess = (await workers.call(processes, 'publish-baseline', 'run', {
    pids,
    endAt,
  })) as number[][]
  await workers.call(processes, 'publish-baseline', 'close')
  return latenciesByProcess.flat()
}

async function measureHandOvers(
  bench: BenchContext,
  participants: Participants,
  { contender, scenario }: { readonly contender: Contender; readonly scenario: Scenario },
): Promise<Latencies> {
  const { processes, locks } = scenario
  const sliceMs = bench.sliceMs * SLICES_PER_ROUND
  const options = { processes, callers: 1, locks, sliceMs, holdMs: HOLD_MS, pauseMs: HOLD_MS / 2 }
  const result = await runContention({ server: bench.server, participants }, contender, options)
  verifyWaiting(result, sliceMs)
  return result.handOvers
}

function latencyQuantile({ rounds }: Series, fraction: number): number {
  return quantile(rounds.flat(), fraction)
}

function buildRow(series: Series): readonly [string, ...string[]] {
  const quantileCells = [0.5, 0.99, 1].map((fraction) => formatNumber(latencyQuantile(series, fraction), 2))
  return [labelOf(series.contender), ...quantileCells, formatNumber(series.rounds.flat().length)]
}

function evaluateAims(allSeries: readonly Series[], { processes }: Scenario): readonly AimResult[] {
  const [lockSeries, baselineSeries] = [LOCK, MESSAGE_BASELINE].map((wantedContender) =>
    allSeries.find(({ contender }) => labelOf(contender) === labelOf(wantedContender)),
  )
  if (lockSeries === undefined || baselineSeries === undefined) return []
  const aimLabel = `${processes} processes: p50 ≤ ${MAX_RATIO_TO_BASELINE} × ${MESSAGE_BASELINE.name}`
  const medianLatencyAim = atMost(aimLabel, ratio(lockSeries, baselineSeries, median), MAX_RATIO_TO_BASELINE)
  const peers = allSeries.filter(({ contender }) => contender.kind === 'peer')
  const [peer] = peers.sort((a, b) => latencyQuantile(a, 0.99) - latencyQuantile(b, 0.99))
  if (peer === undefined) return [medianLatencyAim]
  // One round has too few samples for a 99th percentile, so combine the latencies of several rounds.
  const pooledP99 = ({ rounds }: Series, roundIndexes: readonly number[]): number =>
    P99_METRIC.of(roundIndexes.flatMap((round) => rounds[round] ?? []))
  const p99RatioEstimate = bootstrap(
    [...lockSeries.rounds.keys()],
    (roundIndexes) => pooledP99(lockSeries, roundIndexes) / pooledP99(peer, roundIndexes),
  )
  return [
    medianLatencyAim,
    atMost(
      `${processes} processes: p99 ≤ 1 × ${labelOf(peer.contender)}, the best peer`,
      p99RatioEstimate,
      1,
    ),
  ]
}

export const handOver: Case = {
  name: 'hand-over',
  title: 'Wake-up time between processes',
  description:
    'Each hold lasts 50 ms. A caller requests the lock again about 25 ms after its release, so it is waiting when the next hold ends. The latency runs from the release in one process to the acquisition in another. The baseline is one message and the acquire script. Two processes share four locks, and each release wakes one waiter. Four processes share eight locks, and each release wakes three waiters, which compete for the cores.',
  async run(bench): Promise<Findings> {
    const { server, isSelected } = bench
    const processes = Math.max(...SCENARIOS.map((scenario) => scenario.processes))
    await using workers = new Workers(processes)
    await using redisson = isSelected(REDISSON) ? await startRedisson(server, processes) : undefined
    const contenders = [
      MESSAGE_BASELINE,
      ...waitingContenders().filter(
        (contender) => (contender.retryMs ?? 0) <= MAX_RETRY_MS && isSelected(contender),
      ),
      ...(redisson === undefined ? [] : [REDISSON]),
    ]
    const partialFindings: Findings[] = []
    // Start with the highest process count, so that a single warm-up covers every process.
    for (const scenario of [...SCENARIOS].reverse()) {
      const run = (contender: Contender): Promise<Latencies> =>
        contender === MESSAGE_BASELINE
          ? measureBaseline(bench, workers, scenario)
          : measureHandOvers(bench, participantsOf(contender, { workers, redisson }), { contender, scenario })
      const { all, trials } = await measureBest(bench, { contenders, metrics: [P99_METRIC], run })
      partialFindings.unshift(buildFindings(all, trials, scenario))
    }
    return mergeFindings(partialFindings)
  },
}

function buildFindings(allSeries: readonly Series[], trialsTable: Table, scenario: Scenario): Findings {
  const { processes, file } = scenario
  return {
    aims: evaluateAims(allSeries, scenario),
    tables: [
      {
        title: `${processes} processes, holds of ${HOLD_MS} ms: wake-up time`,
        columns: ['p50 ms', 'p99 ms', 'longest ms', 'wake-ups'],
        rows: allSeries.map(buildRow),
      },
      trialsTable,
    ],
    charts: [
      {
        file,
        title: `Wake-up time, ${processes} processes`,
        value: 'median, ms',
        logarithmic: true,
        lowerIsBetter: true,
        points: bestPoints(allSeries, {
          value: (series) => latencyQuantile(series, 0.5),
          lowerIsBetter: true,
        }),
      },
    ],
    raw: allSeries,
  }
}
