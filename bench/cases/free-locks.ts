/** Measures acquiring and releasing uncontended locks, with one caller and with many. */
import { onRedis, type Contender } from '../contenders/index.mjs'
import {
  type Bench,
  type Case,
  type Claim,
  digits,
  interleave,
  interval,
  points,
  ratio,
  title,
} from '../support/case.js'
import type { Chart, Findings, Measured, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/claims.js'
import { limit } from '../support/limit.js'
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
const SHORTER = 6
const MORE_ROUNDS = 5

interface Turn {
  readonly callers: number
  readonly sliceMs: number
}

/** JIT optimisation takes tens of thousands of pairs, which many callers reach sooner than one. */
const WARM_UP: Turn = { callers: 64, sliceMs: 700 }

/**
 * Contenders with the same client run in one process, so that differences between processes affect them
 * equally.
 */
const CLIENTS = ['ioredis', 'node-redis'] as const

const RATE: Metric<Slice> = { name: 'pairs/s', of: ({ perSecond }) => perSecond }
const CPU: Metric<Slice> = {
  name: 'client CPU, µs per pair',
  of: ({ cpuMicros }) => cpuMicros,
  lowIsGood: true,
}

function members(client: Contender['client'], { quick, wanted }: Bench): readonly Contender[] {
  return onRedis
    .filter((contender) => contender.client === client && contender.only !== 'waiting')
    .flatMap((contender) => (quick ? contender : withPipelining(contender)))
    .filter(wanted)
}

async function measure(
  bench: Bench,
  client: Contender['client'],
  callers: number,
): Promise<readonly Series[]> {
  const withRedisson = client === 'ioredis' && callers === 1 && bench.wanted(REDISSON)
  await using redisson = withRedisson ? await startRedisson(bench.server, 1) : undefined
  const ofNode = members(client, bench).filter(({ setting }) => callers === 1 || setting !== 'silent')
  const list = [...ofNode, ...(redisson === undefined ? [] : [REDISSON])]
  await using worker = new Worker()
  await worker.call('pairs', 'prepare', { contenders: ofNode, url: bench.server.url })
  const run = async (contender: Contender, { callers, sliceMs }: Turn): Promise<Slice> => {
    if (contender === REDISSON && redisson !== undefined)
      return { perSecond: await redisson.pairs(sliceMs), cpuMicros: NaN }
    const input = { index: list.indexOf(contender), callers, sliceMs }
    return (await worker.call('pairs', 'slice', input)) as Slice
  }
  for (const contender of list) await run(contender, WARM_UP)
  const [rounds, sliceMs] = [bench.rounds * MORE_ROUNDS, bench.sliceMs / SHORTER]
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

function table({ callers, all, most }: Found): Table {
  const rows = all.map((series): Table['rows'][number] => {
    const floor = bestOf(
      all.filter(({ contender }) => contender.client === series.contender.client),
      'set-nx',
    )
    return [
      title(series.contender),
      digits(median(series.rounds.map(RATE.of))),
      floor === undefined ? '' : interval(ratio(series, floor, RATE.of), 3),
      digits(median(series.rounds.map(CPU.of)), 1),
    ]
  })
  if (most !== undefined) rows.push(['redis-benchmark, two scripts per pair', digits(most), '', ''])
  const who = callers === 1 ? 'one caller' : `${digits(callers)} callers, each on its own lock`
  return { title: who, columns: [RATE.name, 'ratio to best SET NX (95 % CI)', CPU.name], rows }
}

/** Evaluates the aim that `one` reaches at least `factor` times the rate of `other`. */
function reaches(one: Series | undefined, other: Series | undefined, times: number): Claim | undefined {
  if (one === undefined || other === undefined) return undefined
  const name = other.contender.file === 'set-nx' ? 'the baseline' : other.contender.name
  const setting = other.contender.pipelining ? ', with pipelining' : ''
  const aim = `${title(one.contender)} ${times === 1 ? 'ahead of' : `≥ ${times} ×`} ${name}${setting}`
  return atLeast(aim, ratio(one, other, RATE.of), times, 3)
}

function aheadOfPeers(all: readonly Series[]): Claim | undefined {
  const peers = all.filter(({ contender }) => contender.kind === 'peer' && contender !== REDISSON)
  const claim = reaches(ours(all, 'mutex'), best(peers, RATE), 1)
  return claim && { ...claim, aim: `${claim.aim}, the best peer` }
}

function cpu(all: readonly Series[], times: number): Claim | undefined {
  const [lock, floor] = [ours(all, 'lock'), bestOf(all, 'set-nx', CPU)]
  if (lock === undefined || floor === undefined) return undefined
  const aim = `client CPU: ${title(lock.contender)} ≤ ${times} × the baseline`
  return atMost(aim, ratio(lock, floor, CPU.of), times, 3)
}

function chart(callers: number, all: readonly Series[]): Chart {
  return {
    file: `free-${callers}`,
    title: callers === 1 ? 'No contention, one caller' : `No contention, ${digits(callers)} callers`,
    value: 'acquire/release pairs per second',
    points: points(all, { value: ({ rounds }) => median(rounds.map(({ perSecond }) => perSecond)) }),
  }
}

interface Found {
  readonly callers: number
  readonly all: readonly Series[]
  readonly claims: readonly Claim[]
  /** The server's upper limit in pairs per second, according to redis-benchmark. */
  readonly most: number | undefined
}

interface Plan {
  readonly name: string
  readonly title: string
  readonly about: string
  readonly callers: readonly number[]
  readonly judge: (all: readonly Series[], client: Contender['client']) => readonly (Claim | undefined)[]
}

function freeLocks({ callers, judge, ...rest }: Plan): Case {
  const run = async (bench: Bench): Promise<Findings> => {
    const found: Found[] = []
    for (const count of callers) {
      const series: Series[] = []
      const claims: Claim[] = []
      for (const client of CLIENTS) {
        const all = await measure(bench, client, count)
        series.push(...all)
        const made = judge(all, client).filter((claim) => claim !== undefined)
        claims.push(
          ...made.map((claim) =>
            count === 1 ? claim : { ...claim, aim: `${digits(count)} callers: ${claim.aim}` },
          ),
        )
      }
      found.push({ callers: count, all: series, claims, most: await limit(bench.server, count) })
    }
    return {
      claims: found.flatMap(({ claims }) => claims),
      tables: found.map(table),
      charts: found.map(({ callers, all }) => chart(callers, all)),
      raw: found,
    }
  }
  return { ...rest, run }
}

export const sequential = freeLocks({
  name: 'sequential',
  title: 'One caller, no contention',
  about:
    'One caller acquires and releases an uncontended lock, with the watchdog enabled. The baseline is the plain client with `SET NX PX` and a compare-and-delete script.',
  callers: [1],
  judge: (all) => [
    reaches(ours(all, 'lock'), bestOf(all, 'same-scripts'), 0.95),
    reaches(ours(all, 'lock'), ours(all, 'silent'), 0.98),
    aheadOfPeers(all),
    reaches(ours(all, 'lock'), bestOf(all, REDISSON.file), 1),
    cpu(all, 1.5),
  ],
})

export const concurrent = freeLocks({
  name: 'concurrent',
  title: 'Many callers, no contention',
  about:
    '64 or 1,000 callers in one process each acquire and release their own lock. Holdfast batches the calls of one event loop iteration into shared commands.',
  callers: [64, 1_000],
  judge: (all, client) => [
    reaches(ours(all, 'lock'), bestOf(all, 'set-nx'), client === 'ioredis' ? 0.9 : 0.75),
  ],
})
