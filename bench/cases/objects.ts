/**
 * Measures the server's CPU time per acquisition for each kind of lock, semaphore and latch, with few and
 * with many callers.
 */
import { LOCK, PERMITS, type Contender } from '../contenders/index.mjs'
import { type BenchContext, type Case, formatNumber, type Point } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { runContention } from '../support/contention.js'
import { Workers } from '../support/processes.js'
import { becomesTrue, verify } from '../support/verify.mjs'
import { cpuTimeMicros } from '../support/server-stats.js'
import { median } from '../support/statistics.js'

const MAX_ROUNDS = 3
const LATCH_COUNT = 200

/**
 * The numbers of callers and of processes to measure with. When the number of callers varies, the callers are
 * split between two processes. When the number of processes varies, each process has one caller.
 */
const COUNTS_BY_DIMENSION = { callers: [10, 100, 1_000], processes: [2, 8] }

interface ScalingScenario {
  readonly contender: Contender
  readonly dimension: keyof typeof COUNTS_BY_DIMENSION
}

function defineScenario(
  name: string,
  dimension: ScalingScenario['dimension'],
  overrides: Partial<Contender>,
): ScalingScenario {
  return { contender: { ...LOCK, name, ...overrides }, dimension }
}

// For plain locks and latches, vary the number of processes instead of callers. Holdfast sends one request on
// behalf of all waiters in a process, so more callers would not add server load.
const SCALING_SCENARIOS: readonly ScalingScenario[] = [
  defineScenario('lock', 'processes', { setting: 'lock' }),
  defineScenario('latch', 'processes', { setting: 'latch' }),
  defineScenario('fair lock', 'callers', { setting: 'fair' }),
  defineScenario('read/write lock, writers', 'callers', { setting: 'write' }),
  defineScenario('read/write lock, readers', 'callers', { setting: 'read', holders: Infinity }),
  defineScenario('semaphore', 'callers', { setting: 'semaphore', holders: PERMITS }),
  defineScenario('permit semaphore', 'callers', { setting: 'permits', holders: PERMITS }),
]

interface GrantCost {
  /** Server CPU time per grant. */
  readonly micros: number
  readonly grants: number
}

interface Series extends ScalingScenario {
  readonly count: number
  readonly rounds: GrantCost[]
}

async function measureGrantCost(
  { server, sliceMs }: BenchContext,
  workers: Workers,
  { contender, dimension, count }: Series,
): Promise<GrantCost> {
  const processAndCallerCounts =
    dimension === 'callers' ? { processes: 2, callers: count / 2 } : { processes: count, callers: 1 }
  const timingOptions = { sliceMs, holdMs: 0, pauseMs: 0, warmUpMs: Math.max(count, 100) }
  const result = await runContention({ server, participants: workers }, contender, {
    ...processAndCallerCounts,
    ...timingOptions,
    locks: 1,
  })
  return { micros: result.serverMicros, grants: result.granted }
}

let latchRoundCount = 0

/**
 * Measures the server's CPU time per completed latch wait. All processes wait for the same latches, which are
 * then opened one by one.
 */
async function measureLatchCost(
  { server }: BenchContext,
  workers: Workers,
  { count }: Series,
): Promise<GrantCost> {
  const prefix = `bench:latch:${++latchRoundCount}`
  const names = Array.from({ length: LATCH_COUNT }, (_, i) => `${prefix}:${i}`)
  await workers.call(count, 'latch', 'open', { url: server.url })
  await workers.call(1, 'latch', 'set', { names })
  const [cpuMicrosBefore, startedAt] = [await cpuTimeMicros(server), performance.now()]
  await workers.call(count, 'latch', 'wait', { names })
  const channel = `redisson_countdownlatch__channel__{${prefix}:${LATCH_COUNT - 1}}`
  const hasSubscribed = await becomesTrue(async () => {
    const [, subscribers] = (await server.send('PUBSUB', 'NUMSUB', channel)) as [string, number]
    return subscribers === count
  })
  verify(hasSubscribed, `${count} processes should subscribe to ${channel}`)
  await workers.call(count, 'latch', 'verifyWaiting')
  await workers.call(1, 'latch', 'countDown', { names })
  await workers.call(count, 'latch', 'finish')
  const grants = count * LATCH_COUNT
  const seconds = (performance.now() - startedAt) / 1_000
  return { micros: ((await cpuTimeMicros(server)) - cpuMicrosBefore) / grants, grants: grants / seconds }
}

async function measureScenarios(
  bench: BenchContext,
  scenarios: readonly ScalingScenario[],
): Promise<readonly Series[]> {
  await using workers = new Workers(Math.max(...COUNTS_BY_DIMENSION.processes))
  const allSeries = scenarios.flatMap((scenario) =>
    COUNTS_BY_DIMENSION[scenario.dimension].map((count): Series => ({ ...scenario, count, rounds: [] })),
  )
  // Warm up the latches here. `runContention` warms up the other object types.
  for (const series of allSeries)
    if (series.contender.setting === 'latch') await measureLatchCost(bench, workers, series)
  for (let round = 0; round < Math.min(bench.rounds, MAX_ROUNDS); round++)
    for (const series of allSeries) {
      bench.showProgress(`round ${round + 1}, ${series.contender.name}, ${series.count}`)
      const measureCost = series.contender.setting === 'latch' ? measureLatchCost : measureGrantCost
      series.rounds.push(await measureCost(bench, workers, series))
    }
  return allSeries
}

export const objects: Case = {
  name: 'objects',
  title: 'Server cost by number of callers',
  description:
    "Callers in two processes contend for the same object. The figures compare the server's CPU time per grant with many callers and with few. The callers of one process share the commands of a lock or latch, so for those the number of processes grows instead, with one caller each.",
  async run(bench): Promise<Findings> {
    const scenarios = SCALING_SCENARIOS.filter(({ contender }) => bench.isSelected(contender))
    const allSeries = await measureScenarios(bench, scenarios)
    const medianOf = ({ rounds }: Series, field: keyof GrantCost): number =>
      median(rounds.map((cost) => cost[field]))
    const rows = allSeries.map((series): readonly [string, ...string[]] => [
      `${series.contender.name}, ${formatNumber(series.count)} ${series.dimension}`,
      formatNumber(medianOf(series, 'micros'), 1),
      formatNumber(medianOf(series, 'grants')),
    ])
    const points = allSeries.map((series): Point => {
      const name = series.contender.name + (series.dimension === 'processes' ? ', one per process' : '')
      return { name, kind: 'ours', x: series.count, value: medianOf(series, 'micros') }
    })
    const title = 'Server CPU time per grant'
    const chart = { file: 'objects', title, value: 'µs', xLabel: 'callers', logarithmic: true, points }
    return {
      aims: [],
      tables: [{ title, columns: ['server, µs per grant', 'grants/s'], rows }],
      charts: [chart],
      raw: allSeries,
    }
  },
}
