/** Reports how the servers' CPU time grows with the number of locks, processes, waiters and nodes. */
import {
  type Case,
  type Chart,
  type AimResult,
  formatNumber,
  type Findings,
  type Table,
} from '../support/case.js'
import { atMost, check } from '../support/aims.js'
import {
  CALLERS,
  CALLERS_PER_NODE,
  HELD_IN_CLUSTER,
  RENEWAL_SAMPLE_MS,
  measureGrowth,
  type ClusterSeries,
  type Growth,
  type PairSeries,
} from '../support/growth.js'
import type { PairCost, RenewalCost } from '../support/workloads.js'
import { estimate, median, ratios } from '../support/statistics.js'

const MAX_COST_RATIO = 1.25
const MIN_TTL_FRACTION = 0.5

/** Server CPU time per operation in microseconds: the input of `npm run bench:growth`. */
interface Costs {
  readonly pair: number
  readonly renewal: number
  /** How many locks a command renews. */
  readonly batch: number
  /** CPU time per waiter and second. */
  readonly waiter: number
}

function micros(costs: readonly PairCost[]): readonly number[] {
  return costs.map((cost) => cost.micros)
}

function medianOf(costs: readonly PairCost[], of: keyof PairCost = 'micros'): number {
  return median(costs.map((cost) => cost[of]))
}

function constantCostAim(aim: string, many: readonly number[], few: readonly number[]): AimResult {
  const found = estimate(ratios(many, few))
  return atMost(aim, many.length > 1 ? found : found.value, MAX_COST_RATIO)
}

/** Returns the series with the lowest and the highest count. */
function firstAndLast<Series extends { readonly count: number }>(
  all: readonly Series[],
): readonly [Series, Series] {
  const [few, many] = [all[0], all.at(-1)]
  if (few === undefined || many === undefined) throw new Error('nothing was measured')
  return [few, many]
}

function pairAims({ held, processes, nodes }: Growth): readonly AimResult[] {
  const compare = (
    all: readonly PairSeries[],
    describe: (few: string, many: string) => string,
  ): AimResult => {
    const [few, many] = firstAndLast(all)
    return constantCostAim(
      describe(formatNumber(few.count), formatNumber(many.count)),
      micros(many.rounds),
      micros(few.rounds),
    )
  }
  const bound = `≤ ${MAX_COST_RATIO} × the cost with`
  return [
    compare(held, (_, many) => `server CPU per pair: ${many} held locks ${bound} none`),
    compare(processes, (few, many) => `server CPU per pair: ${many} processes ${bound} ${few}`),
    compare(nodes, (few, many) => `server CPU per pair: ${many} nodes ${bound} ${few}`),
  ]
}

function renewalAndWaiterAims({ renewals, nodes, waiters }: Growth): readonly AimResult[] {
  const [few, many] = firstAndLast(renewals)
  const [one, all] = firstAndLast(nodes)
  const [, last] = firstAndLast(waiters)
  const before = waiters.at(-2) ?? last
  const [renewalCost] = many.rounds
  const costs = ({ rounds }: typeof few): readonly number[] => rounds.map((round) => round.micros)
  const label = ({ count, rounds }: typeof few): string =>
    `${formatNumber(count)} locks (TTL ${(rounds[0]?.ttlMs ?? NaN) / 1_000} s)`
  const bound = `≤ ${MAX_COST_RATIO} × the cost with`
  return [
    constantCostAim(`server CPU per renewal: ${label(many)} ${bound} ${label(few)}`, costs(many), costs(few)),
    check(
      `of ${formatNumber(many.count)} locks none is lost, and each has ≥ ${MIN_TTL_FRACTION} of its TTL left, sampled for ${(2 * RENEWAL_SAMPLE_MS) / 1_000} s`,
      `${formatNumber(renewalCost?.lost ?? NaN)} lost, ${formatNumber(renewalCost?.minTtlFraction ?? NaN, 2)}`,
      renewalCost !== undefined && renewalCost.lost === 0 && renewalCost.minTtlFraction >= MIN_TTL_FRACTION,
    ),
    constantCostAim(
      `server CPU per renewal: ${all.count} nodes ${bound} ${one.count}`,
      [all.renewals.micros],
      [one.renewals.micros],
    ),
    constantCostAim(
      `server CPU per waiter: ${formatNumber(last.count)} waiters ${bound} ${formatNumber(before.count)}`,
      last.rounds,
      before.rounds,
    ),
  ]
}

function tables({ held, processes, unbatched, renewals, waiters, nodes }: Growth): readonly Table[] {
  const pair = (name: string, { rounds }: PairSeries): Table['rows'][number] => [
    name,
    formatNumber(medianOf(rounds), 1),
    formatNumber(medianOf(rounds, 'perSecond')),
    formatNumber(medianOf(rounds, 'sent'), 2),
  ]
  return [
    {
      title: `Acquire and release, ${CALLERS} callers per process unless noted`,
      columns: ['server, µs per pair', 'pairs/s', 'commands per pair'],
      rows: [
        ...held.map((one) => pair(`with ${formatNumber(one.count)} held locks`, one)),
        ...processes.map((one) => pair(`processes: ${one.count}`, one)),
        ...unbatched.map((one) => pair(`processes: ${one.count}, one caller each`, one)),
      ],
    },
    {
      title: 'Renewals',
      columns: ['TTL, ms', 'server, µs per renewal', 'commands/s', 'min remaining share of TTL', 'lost'],
      rows: renewals.flatMap(({ count, rounds }) =>
        rounds.map((one): Table['rows'][number] => [
          `${formatNumber(count)} locks`,
          formatNumber(one.ttlMs),
          formatNumber(one.micros, 1),
          formatNumber(one.commands),
          formatNumber(one.minTtlFraction, 2),
          formatNumber(one.lost),
        ]),
      ),
    },
    {
      title: 'Waiters, each on its own lock',
      columns: ['server, µs per waiter and second'],
      rows: waiters.map(({ count, rounds }) => [
        `${formatNumber(count)} waiters`,
        formatNumber(median(rounds), 1),
      ]),
    },
    clusterTable(nodes),
  ]
}

function clusterTable(nodes: readonly ClusterSeries[]): Table {
  return {
    title: `Clusters, ${CALLERS_PER_NODE} callers per node, ${formatNumber(HELD_IN_CLUSTER)} renewed locks: totals over all nodes`,
    columns: [
      'µs per pair',
      "busiest node's share",
      'commands per pair, including those in scripts',
      'µs per pair, pipelining',
      'µs per pair, one caller',
      'µs per renewal',
    ],
    rows: nodes.map(({ count, rounds, pipelined, unbatched, renewals }) => [
      `nodes: ${count}`,
      formatNumber(medianOf(rounds), 1),
      `${formatNumber(medianOf(rounds, 'busiestShare') * 100)} %`,
      formatNumber(medianOf(rounds, 'commands'), 1),
      formatNumber(medianOf(pipelined), 1),
      formatNumber(medianOf(unbatched), 1),
      formatNumber(renewals.micros, 1),
    ]),
  }
}

function chart({ nodes }: Growth): Chart {
  const points = nodes.flatMap(({ count, rounds, renewals }) => [
    { name: 'acquire + release', kind: 'ours' as const, x: count, value: medianOf(rounds) },
    { name: 'renewal', kind: 'ours' as const, x: count, value: renewals.micros },
  ])
  const title = 'Cluster CPU time per operation, summed over all nodes'
  return { file: 'growth', title, value: 'µs', xLabel: 'nodes', points }
}

/**
 * Returns the highest costs measured with default settings, batched or not, so that the forecast is
 * conservative.
 */
function costs({ processes, unbatched, renewals, waiters, nodes }: Growth): {
  readonly standalone: Costs
  readonly cluster: Costs
} {
  const pair = (all: readonly (readonly PairCost[])[]): number => Math.max(...all.map((one) => medianOf(one)))
  const renewal = (all: readonly RenewalCost[]): Pick<Costs, 'renewal' | 'batch'> => {
    const [highest] = [...all].sort((a, b) => b.micros - a.micros)
    return { renewal: highest?.micros ?? NaN, batch: highest?.batch ?? NaN }
  }
  // Skip the smallest count, whose cost is lost in the noise of the idle server.
  const waiter = Math.max(...waiters.slice(1).flatMap(({ rounds }) => rounds))
  return {
    standalone: {
      pair: pair([...processes, ...unbatched].map(({ rounds }) => rounds)),
      ...renewal(renewals.flatMap(({ rounds }) => rounds)),
      waiter,
    },
    cluster: {
      pair: pair(nodes.flatMap((one) => [one.rounds, one.unbatched])),
      ...renewal(nodes.map((one) => one.renewals)),
      waiter,
    },
  }
}

export const growth: Case = {
  name: 'growth',
  title: 'Scaling',
  description:
    "Measures the servers' CPU time per operation with few and many held locks, processes and waiters, and in clusters without replicas. The nodes share the cores of one machine, so throughput cannot show the benefit of more nodes. If the total CPU time per lock stays constant, capacity grows linearly with the nodes. Clients use their default settings, without pipelining.",
  async run(bench): Promise<Findings> {
    const found = await measureGrowth(bench)
    return {
      aims: [...pairAims(found), ...renewalAndWaiterAims(found)],
      tables: tables(found),
      charts: [chart(found)],
      raw: { costs: costs(found), ...found },
    }
  },
}
