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
import { atLeast, atMost } from '../support/aims.js'
import { measureServerLimit } from '../support/redis-benchmark.js'
import { Worker } from '../support/processes.js'
import { REDISSON, startRedisson } from '../support/redisson.js'
import { best, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

interface Slice {
  readonly perSecond: number
  readonly cpuMicros: number
}

type Series = Measured<Slice>

/** Many short slices spread any disturbance of the machine evenly over the contenders. */
const SLICE_DIVISOR = 6
const ROUNDS_FACTOR = 5

interface Workload {
  readonly callers: number
  readonly sliceMs: number
}

/** JIT optimisation takes tens of thousands of pairs, which many callers reach sooner than one. */
const WARM_UP: Workload = { callers: 64, sliceMs: 700 }

/**
 * Contenders with the same client run in one process, so that differences between processes affect them
 * equally.
 */
const CLIENTS = ['ioredis', 'node-redis'] as const

const RATE: Metric<Slice> = { name: 'pairs/s', of: ({ perSecond }) => perSecond }
const CPU: Metric<Slice> = {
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

async function measure(
  bench: BenchContext,
  client: Contender['client'],
  callers: number,
): Promise<readonly Series[]> {
  const withRedisson = client === 'ioredis' && callers === 1 && bench.isSelected(REDISSON)
  await using redisson = withRedisson ? await startRedisson(bench.server, 1) : undefined
  const nodeContenders = selectContenders(client, bench).filter(
    ({ setting }) => callers === 1 || setting !== 'silent',
  )
  const list = [...nodeContenders, ...(redisson === undefined ? [] : [REDISSON])]
  await using worker = new Worker()
  await worker.call('pairs', 'prepare', { contenders: nodeContenders, url: bench.server.url })
  const run = async (contender: Contender, { callers, sliceMs }: Workload): Promise<Slice> => {
    if (contender === REDISSON && redisson !== undefined)
      return { perSecond: await redisson.pairs(sliceMs), cpuMicros: NaN }
    const input = { index: list.indexOf(contender), callers, sliceMs }
    return (await worker.call('pairs', 'slice', input)) as Slice
  }
  for (const contender of list) await run(contender, WARM_UP)
  const [rounds, sliceMs] = [bench.rounds * ROUNDS_FACTOR, bench.sliceMs / SLICE_DIVISOR]
  return await interleave(list, { ...bench, rounds }, (contender) => run(contender, { callers, sliceMs }))
}

function ours(all: readonly Series[], setting: string): Series | undefined {
  return all.find(({ contender }) => contender.kind === 'ours' && contender.setting === setting)
}

/** Returns the best series of the contender that `file` implements. */
function bestOf(all: readonly Series[], file: string, metric = RATE): Series | undefined {
  return best(
    all.filter(({ contender }) => contender.file === file),
    metric,
  )
}

function table({ callers, all, serverLimit }: Measurement): Table {
  const rows = all.map((series): Table['rows'][number] => {
    const baseline = bestOf(
      all.filter(({ contender }) => contender.client === series.contender.client),
      'set-nx',
    )
    return [
      labelOf(series.contender),
      formatNumber(median(series.rounds.map(RATE.of))),
      baseline === undefined ? '' : formatEstimate(ratio(series, baseline, RATE.of), 3),
      formatNumber(median(series.rounds.map(CPU.of)), 1),
    ]
  })
  if (serverLimit !== undefined)
    rows.push(['redis-benchmark, two scripts per pair', formatNumber(serverLimit), '', ''])
  const heading = callers === 1 ? 'one caller' : `${formatNumber(callers)} callers, each on its own lock`
  return { title: heading, columns: [RATE.name, 'ratio to best SET NX (95 % CI)', CPU.name], rows }
}

/** Evaluates the aim that `one` reaches at least `factor` times the rate of `other`. */
function rateAim(one: Series | undefined, other: Series | undefined, factor: number): AimResult | undefined {
  if (one === undefined || other === undefined) return undefined
  const name = other.contender.file === 'set-nx' ? 'the baseline' : other.contender.name
  const setting = other.contender.pipelining ? ', with pipelining' : ''
  const aim = `${labelOf(one.contender)} ${factor === 1 ? 'ahead of' : `≥ ${factor} ×`} ${name}${setting}`
  return atLeast(aim, ratio(one, other, RATE.of), factor, 3)
}

function aheadOfPeers(all: readonly Series[]): AimResult | undefined {
  const peers = all.filter(({ contender }) => contender.kind === 'peer' && contender !== REDISSON)
  const result = rateAim(ours(all, 'mutex'), best(peers, RATE), 1)
  return result && { ...result, aim: `${result.aim}, the best peer` }
}

function cpuAim(all: readonly Series[], factor: number): AimResult | undefined {
  const [lock, baseline] = [ours(all, 'lock'), bestOf(all, 'set-nx', CPU)]
  if (lock === undefined || baseline === undefined) return undefined
  const aim = `client CPU: ${labelOf(lock.contender)} ≤ ${factor} × the baseline`
  return atMost(aim, ratio(lock, baseline, CPU.of), factor, 3)
}

function chart(callers: number, all: readonly Series[]): Chart {
  return {
    file: `free-${callers}`,
    title: callers === 1 ? 'No contention, one caller' : `No contention, ${formatNumber(callers)} callers`,
    value: 'acquire/release pairs per second',
    points: bestPoints(all, { value: ({ rounds }) => median(rounds.map(({ perSecond }) => perSecond)) }),
  }
}

interface Measurement {
  readonly callers: number
  readonly all: readonly Series[]
  readonly aims: readonly AimResult[]
  /** The server's upper limit in pairs per second, according to redis-benchmark. */
  readonly serverLimit: number | undefined
}

interface Plan {
  readonly name: string
  readonly title: string
  readonly description: string
  readonly callers: readonly number[]
  readonly evaluate: (
    all: readonly Series[],
    client: Contender['client'],
  ) => readonly (AimResult | undefined)[]
}

function uncontendedCase({ callers, evaluate, ...rest }: Plan): Case {
  const run = async (bench: BenchContext): Promise<Findings> => {
    const found: Measurement[] = []
    for (const count of callers) {
      const series: Series[] = []
      const aims: AimResult[] = []
      for (const client of CLIENTS) {
        const all = await measure(bench, client, count)
        series.push(...all)
        const evaluated = evaluate(all, client).filter((result) => result !== undefined)
        aims.push(
          ...evaluated.map((result) =>
            count === 1 ? result : { ...result, aim: `${formatNumber(count)} callers: ${result.aim}` },
          ),
        )
      }
      found.push({
        callers: count,
        all: series,
        aims,
        serverLimit: await measureServerLimit(bench.server, count),
      })
    }
    return {
      aims: found.flatMap(({ aims }) => aims),
      tables: found.map(table),
      charts: found.map(({ callers, all }) => chart(callers, all)),
      raw: found,
    }
  }
  return { ...rest, run }
}

export const sequential = uncontendedCase({
  name: 'sequential',
  title: 'One caller, no contention',
  description:
    'One caller acquires and releases an uncontended lock, with the watchdog enabled. The baseline is the plain client with `SET NX PX` and a compare-and-delete script.',
  callers: [1],
  evaluate: (all) => [
    rateAim(ours(all, 'lock'), bestOf(all, 'first-release'), 0.95),
    rateAim(ours(all, 'lock'), ours(all, 'silent'), 0.98),
    aheadOfPeers(all),
    rateAim(ours(all, 'lock'), bestOf(all, REDISSON.file), 1),
    cpuAim(all, 1.5),
  ],
})

export const concurrent = uncontendedCase({
  name: 'concurrent',
  title: 'Many callers, no contention',
  description:
    '64 or 1,000 callers in one process each acquire and release their own lock. Holdfast batches the calls of one event loop iteration into shared commands.',
  callers: [64, 1_000],
  evaluate: (all, client) => [
    rateAim(ours(all, 'lock'), bestOf(all, 'set-nx'), client === 'ioredis' ? 0.9 : 0.75),
  ],
})
