/** Measures the servers' CPU time for each operation, from which the forecast is calculated. */
import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../../test/support/cluster.ts'
import { startRedis, type RedisServer } from '../../test/support/server.ts'
import { LOCK, type Contender } from '../contenders/index.mjs'
import type { BenchContext, Case } from '../support/case.ts'
import { COST_COLUMNS } from '../support/forecast.mjs'
import { holdLocks, lockNames, measureRenewals, TTL_MS, verifyHeld } from '../support/holding.ts'
import type { Slice } from '../support/pairs.ts'
import { Worker, Workers } from '../support/processes.ts'
import { cpuTimeMicros } from '../support/server-stats.ts'
import { median, sum } from '../support/statistics.ts'
import { joinTables, tabulate, type Column, type Table } from '../support/table.ts'
import { verify } from '../support/verify.mjs'

/** Only an application's own client can have pipelining. */
const CONTENDER: Contender = { ...LOCK, ownClient: true }
const NODE_COUNT = 6
/** With this many callers, a node receives several commands in each socket read, as in production. */
const CALLERS_PER_NODE = 256
const WAITER_COUNT = 1_000
const IDLE_SAMPLE_MS = 3_000
/** A waiter polls every 5 s, so this period covers two polls. */
const WAIT_SAMPLE_MS = 10_000
const HOUR_MS = 3_600_000

interface Deployment {
  readonly url: string
  readonly nodes: readonly RedisServer[]
  /** Returns the CPU time of all nodes while `run` runs, less what they use when idle. */
  readonly microsOf: (run: () => Promise<unknown>) => Promise<number>
}

async function observe(url: string, nodes: readonly RedisServer[]): Promise<Deployment> {
  let idleMicrosPerMs = 0
  const readMicros = async (): Promise<number> => sum(await Promise.all(nodes.map(cpuTimeMicros)))
  const microsOf: Deployment['microsOf'] = async (run) => {
    const [startedAt, microsBefore] = [performance.now(), await readMicros()]
    await run()
    return (await readMicros()) - microsBefore - idleMicrosPerMs * (performance.now() - startedAt)
  }
  idleMicrosPerMs = (await microsOf(() => sleep(IDLE_SAMPLE_MS))) / IDLE_SAMPLE_MS
  return { url, nodes, microsOf }
}

function cell(column: Column, value: number): Table {
  return tabulate([{ contender: CONTENDER, rounds: [value] }], [{ ...column, of: median }])
}

async function measurePairCost(
  { rounds, sliceMs }: BenchContext,
  { url, microsOf }: Deployment,
  { processes = 1, callers = 1, pipelining = false },
): Promise<number> {
  await using workers = new Workers(processes)
  await workers.call(processes, 'pairs', 'prepare', { contenders: [{ ...CONTENDER, pipelining }], url })
  const costs: number[] = []
  while (costs.length <= rounds) {
    let slices: readonly Slice[] = []
    const micros = await microsOf(async () => {
      slices = (await workers.call(processes, 'pairs', 'slice', {
        index: 0,
        callers,
        sliceMs,
        newNames: true,
      })) as Slice[]
    })
    costs.push(micros / sum(slices.map(({ pairCount }) => pairCount)))
  }
  // The first round is the warm-up.
  return median(costs.slice(1))
}

async function measureRenewalCost({ url, nodes, microsOf }: Deployment, count: number): Promise<Table> {
  await using holder = await holdLocks(CONTENDER, url, { count })
  const [micros, { commands }] = await Promise.all([microsOf(() => sleep(TTL_MS)), measureRenewals(holder)])
  await verifyHeld(nodes, count)
  return joinTables([
    cell(COST_COLUMNS.renewal, micros / (3 * count)),
    cell(COST_COLUMNS.batch, count / commands),
  ])
}

/** The locks are not renewed, so that only the waiters cost time. */
async function measureWaiterCost(): Promise<number> {
  await using server = await startRedis()
  await using holder = await holdLocks(CONTENDER, server.url, { count: WAITER_COUNT, ttlMs: HOUR_MS })
  await holder[Symbol.asyncDispose]()
  const { url, microsOf } = await observe(server.url, [server])
  await using waiter = new Worker()
  await waiter.call('waiters', 'wait', { contender: CONTENDER, url, names: lockNames(WAITER_COUNT) })
  // Subscribing comes first.
  await sleep(IDLE_SAMPLE_MS)
  const micros = await microsOf(() => sleep(WAIT_SAMPLE_MS))
  verify((await waiter.call('waiters', 'countEnded')) === 0, `all ${WAITER_COUNT} callers should wait`)
  return micros / (WAIT_SAMPLE_MS / 1_000) / WAITER_COUNT
}

async function measureStandalone(bench: BenchContext): Promise<Table> {
  await using server = await startRedis()
  const deployment = await observe(server.url, [server])
  return joinTables([
    cell(COST_COLUMNS.pair, await measurePairCost(bench, deployment, { processes: 8 })),
    await measureRenewalCost(deployment, 1_000),
    cell(COST_COLUMNS.waiter, await measureWaiterCost()),
  ])
}

async function measureCluster(bench: BenchContext): Promise<Table> {
  // The nodes share a few cores, and a slow node must not be marked as failed.
  await using cluster = await startCluster({
    primaries: NODE_COUNT,
    replicas: 0,
    args: ['--cluster-node-timeout', '30000'],
  })
  const deployment = await observe(`redis+cluster://127.0.0.1:${cluster.port}`, cluster.nodes)
  const callers = CALLERS_PER_NODE * NODE_COUNT
  return joinTables([
    cell(COST_COLUMNS.pair, await measurePairCost(bench, deployment, {})),
    cell({ name: 'many callers', decimals: 1 }, await measurePairCost(bench, deployment, { callers })),
    cell(
      { name: 'with pipelining', decimals: 1 },
      await measurePairCost(bench, deployment, { callers, pipelining: true }),
    ),
    await measureRenewalCost(deployment, 10_000),
  ])
}

export const growth: Case = {
  name: 'growth',
  title: 'Server costs',
  description: `The CPU time of Redis for each operation, summed over all nodes, less what they use when idle. On one server,
eight processes with one caller each make the pairs, 1,000 locks are renewed, and 1,000 callers wait for a lock each. The
cluster has no replicas. One process makes its pairs, with one caller or with ${CALLERS_PER_NODE} for each node, and renews 10,000
locks. Without pipelining, commands are spread over more connections, and each node reads fewer at a time.`,
  workloads: [
    { title: 'one server', measure: measureStandalone },
    { title: `${NODE_COUNT} nodes`, measure: measureCluster },
  ],
}
