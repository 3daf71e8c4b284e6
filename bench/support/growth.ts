/** Measures the servers' CPU time as the number of locks, processes, waiters and nodes grows. */
import type { Bench } from './case.js'
import { fill, Lanes, upkeep, waiting, type PairCost, type Upkeep } from './loads.js'
import { prove } from './proofs.mjs'
import { Group, Site } from './site.js'

/** Callers per process. */
export const CALLERS = 64
/** Callers per cluster node: enough that each read returns several commands, as on a busy node. */
export const CALLERS_OF_NODE = 256
const MOST_ROUNDS = 3
const REST_MS = 1_000
export const KEPT_MS = 3_000
/** Covers two polls, because a waiter polls every 5 s. */
const WAITED_MS = 10_000
export const HELD_IN_CLUSTER = 10_000

/** The counts at which each dimension is measured. */
interface Scale {
  readonly beside: readonly number[]
  readonly processes: readonly number[]
  readonly unshared: readonly number[]
  readonly kept: readonly number[]
  readonly waiters: readonly number[]
  readonly nodes: readonly number[]
}

const FULL: Scale = {
  beside: [0, 10_000, 100_000],
  processes: [1, 2, 4, 8],
  unshared: [1, 8],
  kept: [1_000, 10_000, 100_000],
  waiters: [100, 1_000, 10_000],
  nodes: [1, 3, 6],
}
const QUICK: Scale = {
  beside: [0, 10_000],
  processes: [1, 2],
  unshared: [1, 2],
  kept: [1_000, 10_000],
  waiters: [100, 1_000],
  nodes: [1, 3],
}

/** The results of each round at one count. */
export interface Series<Cost> {
  readonly count: number
  readonly rounds: readonly Cost[]
}

/** The cost of acquire/release pairs at one count. */
export type Pairs = Series<PairCost>

/** The results for all dimensions. */
export interface Growth {
  readonly beside: readonly Pairs[]
  readonly processes: readonly Pairs[]
  /** Like `processes`, but with one caller per process, so that no commands are batched. */
  readonly unshared: readonly Pairs[]
  readonly kept: readonly Series<Upkeep>[]
  readonly waiters: readonly Series<number>[]
  readonly nodes: readonly ClusterSeries[]
}

/** The results for one cluster size. */
export interface ClusterSeries extends Pairs {
  /** Like `rounds`, but with the automatic pipelining of ioredis, which is off by default. */
  readonly pipelined: readonly PairCost[]
  /** Like `rounds`, but with a single caller. */
  readonly unshared: readonly PairCost[]
  readonly kept: Upkeep
}

/** Calls each of `runs` once per round. The first round is a warm-up and is discarded. */
async function interleaved(
  { rounds, tell }: Bench,
  what: string,
  runs: readonly (() => Promise<PairCost>)[],
): Promise<readonly (readonly PairCost[])[]> {
  const all = runs.map((run) => ({ run, costs: [] as PairCost[] }))
  for (let round = 0; round <= Math.min(rounds, MOST_ROUNDS); round++) {
    tell(`${what}, round ${round}`)
    for (const { run, costs } of all) {
      const cost = await run()
      if (round > 0) costs.push(cost)
    }
  }
  return all.map(({ costs }) => costs)
}

async function besideHeld(bench: Bench, counts: readonly number[]): Promise<readonly Pairs[]> {
  await using sites = new Group(await Promise.all(counts.map(() => Site.alone())))
  for (const [i, site] of sites.members.entries()) await fill(site, counts[i] ?? 0)
  await Promise.all(sites.members.map((site) => site.rest(REST_MS)))
  await using lanes = new Group(await Promise.all(sites.members.map((site) => Lanes.open(site))))
  const runs = lanes.members.map((one) => () => one.run({ callers: CALLERS, ms: bench.sliceMs }))
  const costs = await interleaved(bench, 'held locks', runs)
  return counts.map((count, i) => ({ count, rounds: costs[i] ?? [] }))
}

async function byProcesses(
  bench: Bench,
  counts: readonly number[],
  callers: number,
): Promise<readonly Pairs[]> {
  await using site = await Site.alone()
  await site.rest(REST_MS)
  await using lanes = await Lanes.open(site, { processes: Math.max(...counts) })
  const runs = counts.map((processes) => () => lanes.run({ processes, callers, ms: bench.sliceMs }))
  const costs = await interleaved(bench, 'processes', runs)
  return counts.map((count, i) => ({ count, rounds: costs[i] ?? [] }))
}

async function keptAlive(bench: Bench, counts: readonly number[]): Promise<readonly Series<Upkeep>[]> {
  const all: Series<Upkeep>[] = []
  for (const count of counts) {
    bench.tell(`${count} renewed locks`)
    await using site = await Site.alone()
    await site.rest(REST_MS)
    all.push({ count, rounds: [await upkeep(site, { count, ms: KEPT_MS })] })
  }
  return all
}

/**
 * Measures all counts concurrently, each on its own server. Waiters use too little CPU to disturb each other.
 */
async function waitedFor(bench: Bench, counts: readonly number[]): Promise<readonly Series<number>[]> {
  bench.tell('waiters')
  const measure = async (count: number): Promise<Series<number>> => {
    await using site = await Site.alone()
    return { count, rounds: [await waiting(site, { count, ms: WAITED_MS })] }
  }
  return Promise.all(counts.map(measure))
}

async function byNodes(bench: Bench, counts: readonly number[]): Promise<readonly ClusterSeries[]> {
  bench.tell('clusters')
  await using sites = new Group(await Promise.all(counts.map((count) => Site.cluster(count))))
  await Promise.all(sites.members.map((site) => site.rest(REST_MS)))
  const open = (pipelining: boolean): Promise<Lanes[]> =>
    Promise.all(sites.members.map((site) => Lanes.open(site, { pipelining })))
  await using lanes = new Group([...(await open(false)), ...(await open(true))])
  // Keep the number of callers per node constant.
  const runs = lanes.members.map((one, i) => () => {
    return one.run({ callers: CALLERS_OF_NODE * (counts[i % counts.length] ?? 0), ms: bench.sliceMs })
  })
  const single = lanes.members
    .slice(0, counts.length)
    .map((one) => () => one.run({ callers: 1, ms: bench.sliceMs }))
  const costs = await interleaved(bench, 'clusters', [...runs, ...single])
  const all: ClusterSeries[] = []
  for (const [i, site] of sites.members.entries()) {
    const kept = await upkeep(site, { count: HELD_IN_CLUSTER, ms: KEPT_MS })
    // Lost locks are not renewed, which would make renewals look cheap.
    prove(kept.lost === 0, `a cluster should keep all its locks, but lost ${kept.lost}`)
    const [rounds = [], pipelined = [], unshared = []] = [0, 1, 2].map(
      (run) => costs[run * counts.length + i],
    )
    all.push({ count: counts[i] ?? 0, rounds, pipelined, unshared, kept })
  }
  return all
}

export async function measureGrowth(bench: Bench): Promise<Growth> {
  const scale = bench.quick ? QUICK : FULL
  return {
    beside: await besideHeld(bench, scale.beside),
    processes: await byProcesses(bench, scale.processes, CALLERS),
    unshared: await byProcesses(bench, scale.unshared, 1),
    kept: await keptAlive(bench, scale.kept),
    waiters: await waitedFor(bench, scale.waiters),
    nodes: await byNodes(bench, scale.nodes),
  }
}
