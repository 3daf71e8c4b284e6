/** Measures the server's CPU time per grant for each object type, with few and with many callers. */
import { LOCK, PERMITS, type Contender } from '../contenders/index.mjs'
import { type BenchContext, type Case, formatNumber, type Point } from '../support/case.js'
import type { AimResult, Findings } from '../support/case.js'
import { atMost } from '../support/aims.js'
import { runContention } from '../support/contention.js'
import { Workers } from '../support/processes.js'
import { becomesTrue, verify } from '../support/verify.mjs'
import { cpuTimeMicros } from '../support/server-stats.js'
import { estimate, median, ratios } from '../support/statistics.js'

const MAX_COST_RATIO = 1.5
const MAX_ROUNDS = 3
const LATCHES = 200

/** The counts for each dimension. Callers are split between two processes; processes have one caller each. */
const COUNTS = { callers: [10, 100, 1_000], processes: [2, 8] }

interface Sweep {
  readonly contender: Contender
  readonly dimension: keyof typeof COUNTS
}

function sweep(name: string, dimension: Sweep['dimension'], rest: Partial<Contender>): Sweep {
  return { contender: { ...LOCK, name, ...rest }, dimension }
}

// The callers of one process share the commands of a lock or latch, so only more processes raise its cost.
const SWEEPS: readonly Sweep[] = [
  sweep('lock', 'processes', { setting: 'lock' }),
  sweep('latch', 'processes', { setting: 'latch' }),
  sweep('fair lock', 'callers', { setting: 'fair' }),
  sweep('read/write lock, writers', 'callers', { setting: 'write' }),
  sweep('read/write lock, readers', 'callers', { setting: 'read', holders: Infinity }),
  sweep('semaphore', 'callers', { setting: 'semaphore', holders: PERMITS }),
  sweep('permit semaphore', 'callers', { setting: 'permits', holders: PERMITS }),
]

interface Cost {
  /** Server CPU time per grant. */
  readonly micros: number
  readonly grants: number
}

interface Series extends Sweep {
  readonly count: number
  readonly rounds: Cost[]
}

async function measureGrantCost(
  { server, sliceMs }: BenchContext,
  workers: Workers,
  { contender, dimension, count }: Series,
): Promise<Cost> {
  const counts =
    dimension === 'callers' ? { processes: 2, callers: count / 2 } : { processes: count, callers: 1 }
  const times = { sliceMs, holdMs: 0, pauseMs: 0, warmUpMs: Math.max(count, 100) }
  const found = await runContention({ server, participants: workers }, contender, {
    ...counts,
    ...times,
    locks: 1,
  })
  return { micros: found.serverMicros, grants: found.granted }
}

let latchRounds = 0

/**
 * Each process waits for the same latches, which are then opened one by one. Each completed wait is a grant.
 */
async function latchCost({ server }: BenchContext, workers: Workers, { count }: Series): Promise<Cost> {
  const prefix = `bench:latch:${++latchRounds}`
  const names = Array.from({ length: LATCHES }, (_, i) => `${prefix}:${i}`)
  await workers.call(count, 'latch', 'open', { url: server.url })
  await workers.call(1, 'latch', 'set', { names })
  const [before, startedAt] = [await cpuTimeMicros(server), performance.now()]
  await workers.call(count, 'latch', 'wait', { names })
  const channel = `redisson_countdownlatch__channel__{${prefix}:${LATCHES - 1}}`
  const subscribed = await becomesTrue(async () => {
    const [, subscribers] = (await server.send('PUBSUB', 'NUMSUB', channel)) as [string, number]
    return subscribers === count
  })
  verify(subscribed, `${count} processes should subscribe to ${channel}`)
  await workers.call(count, 'latch', 'verifyWaiting')
  await workers.call(1, 'latch', 'countDown', { names })
  await workers.call(count, 'latch', 'finish')
  const grants = count * LATCHES
  const seconds = (performance.now() - startedAt) / 1_000
  return { micros: ((await cpuTimeMicros(server)) - before) / grants, grants: grants / seconds }
}

function scalingAim(all: readonly Series[], { contender, dimension }: Sweep): AimResult {
  const objectSeries = all.filter((one) => one.contender === contender)
  const [few = [], many = []] = [objectSeries[0], objectSeries.at(-1)].map((one) =>
    one?.rounds.map(({ micros }) => micros),
  )
  const counts = `${formatNumber(COUNTS[dimension].at(-1) ?? 0)} ${dimension} ≤ ${MAX_COST_RATIO} × the cost with ${formatNumber(COUNTS[dimension][0] ?? 0)}`
  return atMost(`${contender.name}: ${counts}`, estimate(ratios(many, few)), MAX_COST_RATIO)
}

async function measure(bench: BenchContext, sweeps: readonly Sweep[]): Promise<readonly Series[]> {
  await using workers = new Workers(Math.max(...COUNTS.processes))
  const all = sweeps.flatMap((one) =>
    COUNTS[one.dimension].map((count): Series => ({ ...one, count, rounds: [] })),
  )
  // `runContention` warms up the other objects.
  for (const series of all) if (series.contender.setting === 'latch') await latchCost(bench, workers, series)
  for (let round = 0; round < Math.min(bench.rounds, MAX_ROUNDS); round++)
    for (const series of all) {
      bench.showProgress(`round ${round + 1}, ${series.contender.name}, ${series.count}`)
      const run = series.contender.setting === 'latch' ? latchCost : measureGrantCost
      series.rounds.push(await run(bench, workers, series))
    }
  return all
}

export const objects: Case = {
  name: 'objects',
  title: 'Server cost by number of callers',
  description:
    "Callers in two processes contend for the same object. The figures compare the server's CPU time per grant with many callers and with few. The callers of one process share the commands of a lock or latch, so for those the number of processes grows instead, with one caller each.",
  async run(bench): Promise<Findings> {
    const sweeps = SWEEPS.filter(({ contender }) => bench.isSelected(contender))
    const all = await measure(bench, sweeps)
    const medianOf = ({ rounds }: Series, of: keyof Cost): number => median(rounds.map((cost) => cost[of]))
    const rows = all.map((series): readonly [string, ...string[]] => [
      `${series.contender.name}, ${formatNumber(series.count)} ${series.dimension}`,
      formatNumber(medianOf(series, 'micros'), 1),
      formatNumber(medianOf(series, 'grants')),
    ])
    const points = all.map((series): Point => {
      const name = series.contender.name + (series.dimension === 'processes' ? ', one per process' : '')
      return { name, kind: 'ours', x: series.count, value: medianOf(series, 'micros') }
    })
    const title = 'Server CPU time per grant'
    const chart = { file: 'objects', title, value: 'µs', xLabel: 'callers', logarithmic: true, points }
    return {
      aims: sweeps.map((one) => scalingAim(all, one)),
      tables: [{ title, columns: ['server, µs per grant', 'grants/s'], rows }],
      charts: [chart],
      raw: all,
    }
  },
}
