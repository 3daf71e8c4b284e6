/**
 * The most common workloads, each next to its baseline or best peer. Each case takes less than a minute per
 * version of Node.js, so these are the cases to run while tuning.
 */
import { FIXED_LEASE_LOCK, LOCK, onRedis, semaphores, type Contender } from '../contenders/index.mjs'
import { atLeast } from '../support/aims.js'
import { formatNumber, interleave, labelOf, mergeFindings, ratio } from '../support/case.js'
import type { AimResult, BenchContext, Case, Findings, Measured, Table } from '../support/case.js'
import { runContention } from '../support/contention.js'
import type { NodeBinary } from '../support/nodes.js'
import { measurePairs, type PairsResult } from '../support/pairs.js'
import { Workers } from '../support/processes.js'
import { best, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'
import type { ContentionResult } from '../support/timeline.js'

/** `contender` should reach `factor` times the rate of the best of `references`. */
interface Aim {
  readonly contender: Contender
  readonly factor: number
  readonly references: readonly Contender[]
}

/** A workload whose contenders run in the same interleaved rounds. */
interface Comparison {
  readonly title: string
  readonly aims: readonly Aim[]
  /** Contenders that are measured for orientation, without an aim. */
  readonly others?: readonly Contender[]
  readonly measure: (
    contenders: readonly Contender[],
    bench: BenchContext,
    node: NodeBinary,
  ) => Promise<readonly Measured<Rate>[]>
}

type Rate = Pick<PairsResult, 'perSecond' | 'sent' | 'serverMicros'> &
  Partial<PairsResult & Pick<ContentionResult, 'toOtherProcess' | 'stuck'>>

const RATE_METRIC: Metric<Rate> = { name: 'per second', of: ({ perSecond }) => perSecond }
const DETAIL_METRICS: readonly Metric<Rate>[] = [
  { name: 'to another process', of: ({ toOtherProcess = NaN }) => toOtherProcess },
  { name: 'client CPU, µs', of: ({ cpuMicros = NaN }) => cpuMicros },
  { name: 'server CPU, µs', of: ({ serverMicros }) => serverMicros },
  { name: 'commands sent', of: ({ sent }) => sent },
  { name: 'commands executed', of: ({ executed = NaN }) => executed },
]

function findContenders(file: string, client: Contender['client'] = 'ioredis'): readonly Contender[] {
  return onRedis.filter((contender) => contender.file === file && contender.client === client)
}

function uncontended(callers: number, sharedName = false): Comparison['measure'] {
  return (contenders, bench, node) => measurePairs(contenders, bench, { callers, sharedName, node })
}

const contended: Comparison['measure'] = async (contenders, bench, node) => {
  const { server, sliceMs } = bench
  const options = { processes: 2, callers: 16, locks: 1, sliceMs, holdMs: 0, pauseMs: 0 }
  await using participants = new Workers(options.processes, node.path)
  const toRate = ({ toOtherCaller, toOtherProcess, stuck, sent, serverMicros }: ContentionResult): Rate => ({
    perSecond: toOtherCaller,
    toOtherProcess,
    stuck,
    sent,
    serverMicros,
  })
  return await interleave(contenders, bench, async (contender) =>
    toRate(await runContention({ server, participants }, contender, options)),
  )
}

function evaluateAim(allSeries: readonly Measured<Rate>[], aim: Aim, title: string): readonly AimResult[] {
  const series = allSeries.find(({ contender }) => contender === aim.contender)
  const references = allSeries.filter(({ contender }) => aim.references.includes(contender))
  const reference = best(references, RATE_METRIC)
  if (series === undefined || reference === undefined) return []
  const label = `${title}: ${aim.contender.name} ≥ ${aim.factor} × ${labelOf(reference.contender)}`
  return [atLeast(label, ratio(series, reference, RATE_METRIC.of), aim.factor)]
}

async function compare(comparison: Comparison, bench: BenchContext, node: NodeBinary): Promise<Findings> {
  const { aims, others = [], measure } = comparison
  const title = `Node ${node.version}, ${comparison.title}`
  const contenders = new Set([...aims.flatMap((aim) => [aim.contender, ...aim.references]), ...others])
  const allSeries = await measure([...contenders].filter(bench.isSelected), bench, node)
  const details = DETAIL_METRICS.filter(({ of }) =>
    allSeries.some(({ rounds }) => !rounds.map(of).some(Number.isNaN)),
  )
  const rows = allSeries.map(({ contender, rounds }): Table['rows'][number] => [
    labelOf(contender) + (rounds.some(({ stuck = 0 }) => stuck > 0) ? ', callers stuck' : ''),
    formatNumber(median(rounds.map(RATE_METRIC.of))),
    ...details.map(({ of }) => formatNumber(median(rounds.map(of)), 2)),
  ])
  return {
    aims: aims.flatMap((aim) => evaluateAim(allSeries, aim, title)),
    tables: [{ title, columns: [RATE_METRIC, ...details].map(({ name }) => name), rows }],
    charts: [],
    raw: allSeries,
  }
}

function defineCase(info: Omit<Case, 'run'>, comparisons: readonly Comparison[]): Case {
  const run = async (bench: BenchContext): Promise<Findings> => {
    const parts: Findings[] = []
    for (const node of bench.nodes)
      for (const comparison of comparisons) parts.push(await compare(comparison, bench, node))
    return mergeFindings(parts)
  }
  return { ...info, run }
}

/** Peers and settings that are among the fastest in the `contention` case. */
const FASTEST_WAITING_PEERS = [
  ...findContenders('node-redisson').filter(({ setting }) => setting === 'default'),
  ...findContenders('redlock-universal').map((peer) => ({ ...peer, retryMs: 1 })),
]

const leased = defineCase(
  {
    name: 'leased',
    title: 'Contention with a lease time',
    description:
      "In each of 2 processes, 16 callers acquire and release one lock with a `leaseTime`. Only grants to a different caller count, and most of Holdfast's stay within one process. The peers are two that do well in the `contention` case, which tries them all.",
  },
  [
    {
      title: '2 × 16 callers',
      aims: [{ contender: FIXED_LEASE_LOCK, factor: 4, references: FASTEST_WAITING_PEERS }],
      others: [LOCK, ...findContenders('blpop-queue')],
      measure: contended,
    },
  ],
)

function permitAims(factor: number, holders: number): readonly Aim[] {
  const all = semaphores.flatMap(withPipelining).map((contender) => ({ ...contender, holders }))
  const references = all.filter(({ kind }) => kind === 'peer')
  return all.filter(({ kind }) => kind === 'ours').map((contender) => ({ contender, factor, references }))
}

const freePermits = defineCase(
  {
    name: 'free-permits',
    title: 'Free permits',
    description:
      'Callers acquire a permit and release it at once, and a permit is always free. 64 callers use one semaphore with 100 permits, and then one semaphore each.',
  },
  [
    { title: 'one caller', aims: permitAims(0.7, 4), measure: uncontended(1) },
    { title: '64 callers, one semaphore', aims: permitAims(1.2, 100), measure: uncontended(64, true) },
    { title: '64 callers, 64 semaphores', aims: permitAims(1.2, 4), measure: uncontended(64) },
  ],
)

const nodeRedis = defineCase(
  {
    name: 'node-redis',
    title: 'Free locks over node-redis',
    description: '64 callers each acquire and release their own lock, through node-redis.',
  },
  [
    {
      title: '64 callers',
      aims: [
        {
          contender: { ...LOCK, client: 'node-redis' },
          factor: 1,
          references: findContenders('set-nx', 'node-redis'),
        },
      ],
      others: [LOCK],
      measure: uncontended(64),
    },
  ],
)

const READ_LOCK = { ...LOCK, name: 'read lock', setting: 'read', holders: Infinity }
const FAIR_LOCK = { ...LOCK, name: 'fair lock', setting: 'fair' }

const freeObjects = defineCase(
  {
    name: 'read-fair',
    title: 'Free read locks and fair locks',
    description: '64 callers each acquire and release their own read lock, fair lock or plain lock.',
  },
  [
    {
      title: '64 callers',
      aims: [],
      others: [READ_LOCK, LOCK, FAIR_LOCK],
      measure: uncontended(64),
    },
  ],
)

const using = defineCase(
  {
    name: 'using',
    title: 'One caller with a callback',
    description:
      'One caller runs an empty callback with `using` on a free lock. Its `AsyncLocalStorage` is disabled while the other contenders run, because it would slow down their promises too.',
  },
  [
    {
      title: 'one caller',
      aims: [
        {
          contender: { ...LOCK, name: 'Lock, using', setting: 'using' },
          factor: 0.83,
          references: findContenders('set-nx'),
        },
      ],
      others: [LOCK, ...findContenders('first-release'), ...findContenders('redis-semaphore')],
      measure: uncontended(1),
    },
  ],
)

export const commonCases: readonly Case[] = [leased, freePermits, nodeRedis, freeObjects, using]
