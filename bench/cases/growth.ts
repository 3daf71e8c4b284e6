/** Reports how the servers' CPU time grows with the number of locks, processes, waiters and nodes. */
import { type Case, type Chart, formatNumber, type Findings, type Table } from '../support/case.js'
import {
  CALLERS,
  CALLERS_PER_NODE,
  HELD_IN_CLUSTER,
  measureGrowth,
  type ClusterSeries,
  type Growth,
  type PairSeries,
} from '../support/growth.js'
import type { PairCost, RenewalCost } from '../support/workloads.js'
import { median } from '../support/statistics.js'

/** Server CPU time per operation in microseconds: the input of `npm run bench:growth`. */
interface OperationCosts {
  readonly pair: number
  readonly renewal: number
  /** The number of locks that one renewal command covers. */
  readonly batch: number
  /** The CPU time that one waiter costs the server each second. */
  readonly waiter: number
}

function medianOf(costs: readonly PairCost[], field: keyof PairCost = 'micros'): number {
  return median(costs.map((cost) => cost[field]))
}

function buildTables({ held, processes, unbatched, renewals, waiters, nodes }: Growth): readonly Table[] {
  const buildPairRow = (name: string, { rounds }: PairSeries): Table['rows'][number] => [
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
        ...held.map((measurement) =>
          buildPairRow(`with ${formatNumber(measurement.count)} held locks`, measurement),
        ),
        ...processes.map((measurement) => buildPairRow(`processes: ${measurement.count}`, measurement)),
        ...unbatched.map((measurement) =>
          buildPairRow(`processes: ${measurement.count}, one caller each`, measurement),
        ),
      ],
    },
    {
      title: 'Renewals',
      columns: ['TTL, ms', 'server, µs per renewal', 'commands/s', 'min remaining share of TTL', 'lost'],
      rows: renewals.flatMap(({ count, rounds }) =>
        rounds.map((measurement): Table['rows'][number] => [
          `${formatNumber(count)} locks`,
          formatNumber(measurement.ttlMs),
          formatNumber(measurement.micros, 1),
          formatNumber(measurement.commands),
          formatNumber(measurement.minTtlFraction, 2),
          formatNumber(measurement.lost),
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
    buildClusterTable(nodes),
  ]
}

function buildClusterTable(nodes: readonly ClusterSeries[]): Table {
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

function buildChart({ nodes }: Growth): Chart {
  const points = nodes.flatMap(({ count, rounds, renewals }) => [
    { name: 'acquire + release', kind: 'ours' as const, x: count, value: medianOf(rounds) },
    { name: 'renewal', kind: 'ours' as const, x: count, value: renewals.micros },
  ])
  const title = 'Cluster CPU time per operation, summed over all nodes'
  return { file: 'growth', title, value: 'µs', xLabel: 'nodes', points }
}

/**
 * Returns the highest server CPU costs that were measured with default settings, with or without batching.
 * Using the highest costs keeps the forecast of `npm run bench:growth` conservative.
 */
function findHighestCosts({ processes, unbatched, renewals, waiters, nodes }: Growth): {
  readonly standalone: OperationCosts
  readonly cluster: OperationCosts
} {
  const highestPairCost = (roundsBySeries: readonly (readonly PairCost[])[]): number =>
    Math.max(...roundsBySeries.map((rounds) => medianOf(rounds)))
  const highestRenewalCost = (
    renewalCosts: readonly RenewalCost[],
  ): Pick<OperationCosts, 'renewal' | 'batch'> => {
    const [highestCost] = [...renewalCosts].sort((a, b) => b.micros - a.micros)
    return { renewal: highestCost?.micros ?? NaN, batch: highestCost?.batch ?? NaN }
  }
  // Skip the measurement with the fewest waiters. Its CPU cost is too small to tell apart from an idle
  // server.
  const waiter = Math.max(...waiters.slice(1).flatMap(({ rounds }) => rounds))
  return {
    standalone: {
      pair: highestPairCost([...processes, ...unbatched].map(({ rounds }) => rounds)),
      ...highestRenewalCost(renewals.flatMap(({ rounds }) => rounds)),
      waiter,
    },
    cluster: {
      pair: highestPairCost(nodes.flatMap((rounds) => [rounds.rounds, rounds.unbatched])),
      ...highestRenewalCost(nodes.map((series) => series.renewals)),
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
    const measurements = await measureGrowth(bench)
    return {
      aims: [],
      tables: buildTables(measurements),
      charts: [buildChart(measurements)],
      raw: { costs: findHighestCosts(measurements), ...measurements },
    }
  },
}
