/** Measures the servers' CPU time as the number of locks, processes, waiters and nodes grows. */
import type { BenchContext } from './case.js'
import {
  leaveLocks,
  LoadGenerator,
  measureRenewals,
  measureWaiters,
  type PairCost,
  type RenewalCost,
} from './workloads.js'
import { verify } from './verify.mjs'
import { DisposableGroup, Deployment } from './deployment.js'

/** Callers per process. */
export const CALLERS = 64
/**
 * The number of concurrent callers per cluster node. With this many callers, the node receives several
 * commands in each socket read, as a busy production node does.
 */
export const CALLERS_PER_NODE = 256
const MAX_ROUNDS = 3
const IDLE_SAMPLE_MS = 1_000
const RENEWAL_SAMPLE_MS = 3_000
/** How long waiters are measured. A waiter polls every 5 s, so this period covers two polls. */
const WAIT_SAMPLE_MS = 10_000
export const HELD_IN_CLUSTER = 10_000

/** The numbers of locks, processes, waiters and nodes to run the measurements with. */
interface MeasurementSizes {
  readonly held: readonly number[]
  readonly processes: readonly number[]
  readonly unbatched: readonly number[]
  readonly renewals: readonly number[]
  readonly waiters: readonly number[]
  readonly nodes: readonly number[]
}

const FULL_SCALE: MeasurementSizes = {
  held: [0, 10_000, 100_000],
  processes: [1, 2, 4, 8],
  unbatched: [1, 8],
  renewals: [1_000, 10_000, 100_000],
  waiters: [100, 1_000, 10_000],
  nodes: [1, 3, 6],
}
const QUICK_SCALE: MeasurementSizes = {
  held: [0, 10_000],
  processes: [1, 2],
  unbatched: [1, 2],
  renewals: [1_000, 10_000],
  waiters: [100, 1_000],
  nodes: [1, 3],
}

/** The results of all rounds at one scale. `count` is the number of locks, processes, waiters or nodes. */
export interface Series<Cost> {
  readonly count: number
  readonly rounds: readonly Cost[]
}

/** The cost of acquire/release pairs for one number of locks, processes or nodes. */
export type PairSeries = Series<PairCost>

/** All results of the growth benchmark, grouped by the quantity that was varied. */
export interface Growth {
  readonly held: readonly PairSeries[]
  readonly processes: readonly PairSeries[]
  /**
   * The results by number of processes when each process has only one caller, so that no commands are
   * batched.
   */
  readonly unbatched: readonly PairSeries[]
  readonly renewals: readonly Series<RenewalCost>[]
  readonly waiters: readonly Series<number>[]
  readonly nodes: readonly ClusterSeries[]
}

/** The results for one cluster size. */
export interface ClusterSeries extends PairSeries {
  /** The cost of one acquire/release pair in each round, with ioredis auto-pipelining enabled. */
  readonly pipelined: readonly PairCost[]
  /** The cost of one acquire/release pair in each round, with a single caller, so that nothing is batched. */
  readonly unbatched: readonly PairCost[]
  readonly renewals: RenewalCost
}

/** Calls each of `measureFunctions` once per round. The first round is a warm-up and is discarded. */
async function runInterleaved(
  { rounds, showProgress }: BenchContext,
  label: string,
  measureFunctions: readonly (() => Promise<PairCost>)[],
): Promise<readonly (readonly PairCost[])[]> {
  const measurements = measureFunctions.map((run) => ({ run, costs: [] as PairCost[] }))
  for (let round = 0; round <= Math.min(rounds, MAX_ROUNDS); round++) {
    showProgress(`${label}, round ${round}`)
    for (const { run, costs } of measurements) {
      const cost = await run()
      if (round > 0) costs.push(cost)
    }
  }
  return measurements.map(({ costs }) => costs)
}

async function measureByHeldLocks(
  bench: BenchContext,
  counts: readonly number[],
): Promise<readonly PairSeries[]> {
  await using deployments = new DisposableGroup(await Promise.all(counts.map(() => Deployment.standalone())))
  for (const [i, deployment] of deployments.members.entries()) await leaveLocks(deployment, counts[i] ?? 0)
  await Promise.all(deployments.members.map((deployment) => deployment.measureIdle(IDLE_SAMPLE_MS)))
  await using generators = new DisposableGroup(
    await Promise.all(deployments.members.map((deployment) => LoadGenerator.open(deployment))),
  )
  const runs = generators.members.map(
    (generator) => () => generator.run({ callers: CALLERS, ms: bench.sliceMs }),
  )
  const costs = await runInterleaved(bench, 'held locks', runs)
  return counts.map((count, i) => ({ count, rounds: costs[i] ?? [] }))
}

async function measureByProcesses(
  bench: BenchContext,
  counts: readonly number[],
  callers: number,
): Promise<readonly PairSeries[]> {
  await using deployment = await Deployment.standalone()
  await deployment.measureIdle(IDLE_SAMPLE_MS)
  await using generators = await LoadGenerator.open(deployment, { processes: Math.max(...counts) })
  const runs = counts.map((processes) => () => generators.run({ processes, callers, ms: bench.sliceMs }))
  const costs = await runInterleaved(bench, 'processes', runs)
  return counts.map((count, i) => ({ count, rounds: costs[i] ?? [] }))
}

async function measureByRenewedLocks(
  bench: BenchContext,
  counts: readonly number[],
): Promise<readonly Series<RenewalCost>[]> {
  const allSeries: Series<RenewalCost>[] = []
  for (const count of counts) {
    bench.showProgress(`${count} renewed locks`)
    await using deployment = await Deployment.standalone()
    await deployment.measureIdle(IDLE_SAMPLE_MS)
    allSeries.push({ count, rounds: [await measureRenewals(deployment, { count, ms: RENEWAL_SAMPLE_MS })] })
  }
  return allSeries
}

/**
 * Measures the server CPU cost for each number of waiters in `counts`. The measurements run concurrently on
 * separate servers. Waiters use so little CPU that the measurements do not interfere.
 */
async function measureByWaiters(
  bench: BenchContext,
  counts: readonly number[],
): Promise<readonly Series<number>[]> {
  bench.showProgress('waiters')
  const measureWaiterCount = async (count: number): Promise<Series<number>> => {
    await using deployment = await Deployment.standalone()
    return { count, rounds: [await measureWaiters(deployment, { count, ms: WAIT_SAMPLE_MS })] }
  }
  return Promise.all(counts.map(measureWaiterCount))
}

async function measureByNodes(
  bench: BenchContext,
  counts: readonly number[],
): Promise<readonly ClusterSeries[]> {
  bench.showProgress('clusters')
  await using deployments = new DisposableGroup(
    await Promise.all(counts.map((count) => Deployment.cluster(count))),
  )
  await Promise.all(deployments.members.map((deployment) => deployment.measureIdle(IDLE_SAMPLE_MS)))
  const openGenerators = (pipelining: boolean): Promise<LoadGenerator[]> =>
    Promise.all(deployments.members.map((deployment) => LoadGenerator.open(deployment, { pipelining })))
  await using generators = new DisposableGroup([
    ...(await openGenerators(false)),
    ...(await openGenerators(true)),
  ])
  // Keep the number of callers per node constant.
  const runs = generators.members.map((generator, i) => () => {
    return generator.run({ callers: CALLERS_PER_NODE * (counts[i % counts.length] ?? 0), ms: bench.sliceMs })
  })
  const singleCallerRuns = generators.members
    .slice(0, counts.length)
    .map((generator) => () => generator.run({ callers: 1, ms: bench.sliceMs }))
  const costs = await runInterleaved(bench, 'clusters', [...runs, ...singleCallerRuns])
  const allSeries: ClusterSeries[] = []
  for (const [i, deployment] of deployments.members.entries()) {
    const renewals = await measureRenewals(deployment, { count: HELD_IN_CLUSTER, ms: RENEWAL_SAMPLE_MS })
    // A lost lock is no longer renewed, so any loss would make the measured renewal cost too low.
    verify(renewals.lost === 0, `a cluster should keep all its locks, but lost ${renewals.lost}`)
    const [rounds = [], pipelined = [], unbatched = []] = [0, 1, 2].map(
      (run) => costs[run * counts.length + i],
    )
    allSeries.push({ count: counts[i] ?? 0, rounds, pipelined, unbatched, renewals })
  }
  return allSeries
}

export async function measureGrowth(bench: BenchContext): Promise<Growth> {
  const scale = bench.quick ? QUICK_SCALE : FULL_SCALE
  return {
    held: await measureByHeldLocks(bench, scale.held),
    processes: await measureByProcesses(bench, scale.processes, CALLERS),
    unbatched: await measureByProcesses(bench, scale.unbatched, 1),
    renewals: await measureByRenewedLocks(bench, scale.renewals),
    waiters: await measureByWaiters(bench, scale.waiters),
    nodes: await measureByNodes(bench, scale.nodes),
  }
}
