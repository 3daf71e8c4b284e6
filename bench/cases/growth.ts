/** Reports how the servers' CPU time grows with the number of locks, processes, waiters and nodes. */
import { type Case, type Chart, type Claim, digits, type Findings, type Table } from '../support/case.js'
import { atMost, check } from '../support/claims.js'
import {
  CALLERS,
  CALLERS_OF_NODE,
  HELD_IN_CLUSTER,
  KEPT_MS,
  measureGrowth,
  type ClusterSeries,
  type Growth,
  type Pairs,
} from '../support/growth.js'
import type { PairCost, Upkeep } from '../support/loads.js'
import { estimate, median, ratios } from '../support/statistics.js'

const TIMES_FLAT = 1.25
const LEAST_LEFT = 0.5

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

function middle(costs: readonly PairCost[], of: keyof PairCost = 'micros'): number {
  return median(costs.map((cost) => cost[of]))
}

function flat(aim: string, many: readonly number[], few: readonly number[]): Claim {
  const found = estimate(ratios(many, few))
  return atMost(aim, many.length > 1 ? found : found.value, TIMES_FLAT)
}

/** Returns the series with the lowest and the highest count. */
function ends<Series extends { readonly count: number }>(all: readonly Series[]): readonly [Series, Series] {
  const [few, many] = [all[0], all.at(-1)]
  if (few === undefined || many === undefined) throw new Error('nothing was measured')
  return [few, many]
}

function claimsOfPairs({ beside, processes, nodes }: Growth): readonly Claim[] {
  const compare = (all: readonly Pairs[], say: (few: string, many: string) => string): Claim => {
    const [few, many] = ends(all)
    return flat(say(digits(few.count), digits(many.count)), micros(many.rounds), micros(few.rounds))
  }
  const most = `≤ ${TIMES_FLAT} ×`
  return [
    compare(beside, (_, many) => `server CPU per pair: ${many} held locks ${most} none`),
    compare(processes, (few, many) => `server CPU per pair: ${many} processes ${most} ${few}`),
    compare(nodes, (few, many) => `server CPU per pair: ${many} nodes ${most} ${few}`),
  ]
}

function claimsOfKept({ kept, nodes, waiters }: Growth): readonly Claim[] {
  const [few, many] = ends(kept)
  const [one, all] = ends(nodes)
  const [, last] = ends(waiters)
  const before = waiters.at(-2) ?? last
  const [upkeep] = many.rounds
  const costs = ({ rounds }: typeof few): readonly number[] => rounds.map((round) => round.micros)
  const label = ({ count, rounds }: typeof few): string =>
    `${digits(count)} locks (TTL ${(rounds[0]?.ttlMs ?? NaN) / 1_000} s)`
  const most = `≤ ${TIMES_FLAT} ×`
  return [
    flat(`server CPU per renewal: ${label(many)} ${most} ${label(few)}`, costs(many), costs(few)),
    check(
      `of ${digits(many.count)} locks none is lost, and each has ≥ ${LEAST_LEFT} of its TTL left, sampled for ${(2 * KEPT_MS) / 1_000} s`,
      `${digits(upkeep?.lost ?? NaN)} lost, ${digits(upkeep?.left ?? NaN, 2)}`,
      upkeep !== undefined && upkeep.lost === 0 && upkeep.left >= LEAST_LEFT,
    ),
    flat(
      `server CPU per renewal: ${all.count} nodes ${most} ${one.count}`,
      [all.kept.micros],
      [one.kept.micros],
    ),
    flat(
      `server CPU per waiter: ${digits(last.count)} waiters ${most} ${digits(before.count)}`,
      last.rounds,
      before.rounds,
    ),
  ]
}

function tables({ beside, processes, unshared, kept, waiters, nodes }: Growth): readonly Table[] {
  const pair = (name: string, { rounds }: Pairs): Table['rows'][number] => [
    name,
    digits(middle(rounds), 1),
    digits(middle(rounds, 'perSecond')),
    digits(middle(rounds, 'sent'), 2),
  ]
  return [
    {
      title: `Acquire and release, ${CALLERS} callers per process unless noted`,
      columns: ['server, µs per pair', 'pairs/s', 'commands per pair'],
      rows: [
        ...beside.map((one) => pair(`with ${digits(one.count)} held locks`, one)),
        ...processes.map((one) => pair(`processes: ${one.count}`, one)),
        ...unshared.map((one) => pair(`processes: ${one.count}, one caller each`, one)),
      ],
    },
    {
      title: 'Renewals',
      columns: ['TTL, ms', 'server, µs per renewal', 'commands/s', 'min remaining share of TTL', 'lost'],
      rows: kept.flatMap(({ count, rounds }) =>
        rounds.map((one): Table['rows'][number] => [
          `${digits(count)} locks`,
          digits(one.ttlMs),
          digits(one.micros, 1),
          digits(one.commands),
          digits(one.left, 2),
          digits(one.lost),
        ]),
      ),
    },
    {
      title: 'Waiters, each on its own lock',
      columns: ['server, µs per waiter and second'],
      rows: waiters.map(({ count, rounds }) => [`${digits(count)} waiters`, digits(median(rounds), 1)]),
    },
    tableOfNodes(nodes),
  ]
}

function tableOfNodes(nodes: readonly ClusterSeries[]): Table {
  return {
    title: `Clusters, ${CALLERS_OF_NODE} callers per node, ${digits(HELD_IN_CLUSTER)} renewed locks: totals over all nodes`,
    columns: [
      'µs per pair',
      "busiest node's share",
      'commands per pair, including those in scripts',
      'µs per pair, pipelining',
      'µs per pair, one caller',
      'µs per renewal',
    ],
    rows: nodes.map(({ count, rounds, pipelined, unshared, kept }) => [
      `nodes: ${count}`,
      digits(middle(rounds), 1),
      `${digits(middle(rounds, 'busiestShare') * 100)} %`,
      digits(middle(rounds, 'commands'), 1),
      digits(middle(pipelined), 1),
      digits(middle(unshared), 1),
      digits(kept.micros, 1),
    ]),
  }
}

function chart({ nodes }: Growth): Chart {
  const points = nodes.flatMap(({ count, rounds, kept }) => [
    { name: 'acquire + release', kind: 'ours' as const, x: count, value: middle(rounds) },
    { name: 'renewal', kind: 'ours' as const, x: count, value: kept.micros },
  ])
  const title = 'Cluster CPU time per operation, summed over all nodes'
  return { file: 'growth', title, value: 'µs', across: 'nodes', points }
}

/**
 * Returns the highest costs measured with default settings, batched or not, so that the forecast is
 * conservative.
 */
function costs({ processes, unshared, kept, waiters, nodes }: Growth): {
  readonly alone: Costs
  readonly cluster: Costs
} {
  const pair = (all: readonly (readonly PairCost[])[]): number => Math.max(...all.map((one) => middle(one)))
  const renewal = (all: readonly Upkeep[]): Pick<Costs, 'renewal' | 'batch'> => {
    const [highest] = [...all].sort((a, b) => b.micros - a.micros)
    return { renewal: highest?.micros ?? NaN, batch: highest?.batch ?? NaN }
  }
  // Skip the smallest count, whose cost is lost in the noise of the idle server.
  const waiter = Math.max(...waiters.slice(1).flatMap(({ rounds }) => rounds))
  return {
    alone: {
      pair: pair([...processes, ...unshared].map(({ rounds }) => rounds)),
      ...renewal(kept.flatMap(({ rounds }) => rounds)),
      waiter,
    },
    cluster: {
      pair: pair(nodes.flatMap((one) => [one.rounds, one.unshared])),
      ...renewal(nodes.map((one) => one.kept)),
      waiter,
    },
  }
}

export const growth: Case = {
  name: 'growth',
  title: 'Scaling',
  about:
    "Measures the servers' CPU time per operation with few and many held locks, processes and waiters, and in clusters without replicas. The nodes share the cores of one machine, so throughput cannot show the benefit of more nodes. If the total CPU time per lock stays constant, capacity grows linearly with the nodes. Clients use their default settings, without pipelining.",
  async run(bench): Promise<Findings> {
    const found = await measureGrowth(bench)
    return {
      claims: [...claimsOfPairs(found), ...claimsOfKept(found)],
      tables: tables(found),
      charts: [chart(found)],
      raw: { costs: costs(found), ...found },
    }
  },
}
