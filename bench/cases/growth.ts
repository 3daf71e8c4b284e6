/** How the cost of locks grows with locks, processes, waiters and nodes. */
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

/** Microseconds of a server's processor, for `npm run bench:growth`. */
interface Costs {
  readonly pair: number
  readonly renewal: number
  /** How many locks a command renews. */
  readonly batch: number
  /** For each second of waiting. */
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

/** The fewest and the most of what was measured. */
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
    compare(beside, (_, many) => `a pair beside ${many} held locks costs the server ${most} one beside none`),
    compare(processes, (few, many) => `a pair of ${many} processes costs the server ${most} one of ${few}`),
    compare(nodes, (few, many) => `a pair in a cluster of ${many} costs ${most} one in a cluster of ${few}`),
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
    flat(`a renewal among ${label(many)} costs ${most} one among ${label(few)}`, costs(many), costs(few)),
    check(
      `of ${digits(many.count)} locks none is lost, and each has ≥ ${LEAST_LEFT} of its TTL left, sampled for ${(2 * KEPT_MS) / 1_000} s`,
      `${digits(upkeep?.lost ?? NaN)} lost, ${digits(upkeep?.left ?? NaN, 2)}`,
      upkeep !== undefined && upkeep.lost === 0 && upkeep.left >= LEAST_LEFT,
    ),
    flat(
      `a renewal in a cluster of ${all.count} costs ${most} one in a cluster of ${one.count}`,
      [all.kept.micros],
      [one.kept.micros],
    ),
    flat(
      `one of ${digits(last.count)} waiters costs ${most} one of ${digits(before.count)}`,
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
      title: `Taken and released, ${CALLERS} callers a process unless noted`,
      columns: ['server, µs a pair', 'pairs/s', 'commands a pair'],
      rows: [
        ...beside.map((one) => pair(`beside ${digits(one.count)} held locks`, one)),
        ...processes.map((one) => pair(`processes: ${one.count}`, one)),
        ...unshared.map((one) => pair(`processes: ${one.count}, one caller each`, one)),
      ],
    },
    {
      title: 'Kept alive',
      columns: ['TTL, ms', 'server, µs a renewal', 'commands/s', 'least time left, part of TTL', 'lost'],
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
      title: 'Waited for, each on a lock of its own',
      columns: ['server, µs a second for each'],
      rows: waiters.map(({ count, rounds }) => [`${digits(count)} waiters`, digits(median(rounds), 1)]),
    },
    tableOfNodes(nodes),
  ]
}

function tableOfNodes(nodes: readonly ClusterSeries[]): Table {
  return {
    title: `Clusters, ${CALLERS_OF_NODE} callers for each node, ${digits(HELD_IN_CLUSTER)} locks kept alive: all nodes together`,
    columns: [
      'µs a pair',
      "busiest node's share",
      'commands a pair, inner ones included',
      'µs a pair, pipelining',
      'µs a pair, one caller',
      'µs a renewal',
    ],
    rows: nodes.map(({ count, rounds, pipelined, unshared, kept }) => [
      `nodes: ${count}`,
      digits(middle(rounds), 1),
      `${digits(middle(rounds, 'busiest') * 100)} %`,
      digits(middle(rounds, 'commands'), 1),
      digits(middle(pipelined), 1),
      digits(middle(unshared), 1),
      digits(kept.micros, 1),
    ]),
  }
}

function chart({ nodes }: Growth): Chart {
  const points = nodes.flatMap(({ count, rounds, kept }) => [
    { name: 'a lock taken and released', kind: 'ours' as const, x: count, value: middle(rounds) },
    { name: 'a renewal', kind: 'ours' as const, x: count, value: kept.micros },
  ])
  const title = 'What a cluster spends, all nodes together'
  return { file: 'growth', title, value: 'µs', across: 'nodes', points }
}

/** The highest costs that were measured with default settings, shared or not, so that a forecast is not too good. */
function costs({ processes, unshared, kept, waiters, nodes }: Growth): {
  readonly alone: Costs
  readonly cluster: Costs
} {
  const pair = (all: readonly (readonly PairCost[])[]): number => Math.max(...all.map((one) => middle(one)))
  const renewal = (all: readonly Upkeep[]): Pick<Costs, 'renewal' | 'batch'> => {
    const [highest] = [...all].sort((a, b) => b.micros - a.micros)
    return { renewal: highest?.micros ?? NaN, batch: highest?.batch ?? NaN }
  }
  // The cost of the fewest waiters is lost in that of the idle server.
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
  title: 'From few to many',
  about:
    'The figures tell what a lock costs the servers in processor time, beside few and many held locks, processes and waiters, and in clusters without replicas. The nodes of a cluster share the cores of this machine, so no rate can show that more nodes do more. But if all of them together spend no more on a lock, each node more carries as much more. The clients have their default settings, so they do not pipeline.',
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
