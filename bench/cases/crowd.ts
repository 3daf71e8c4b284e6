/** Measures what many instances that wait for one full semaphore cost Redis. */
import { setTimeout as sleep } from 'node:timers/promises'
import { LOCK, REDIS_SEMAPHORE, type Contender } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { Workers } from '../support/processes.ts'
import { startRelay } from '../support/relay.ts'
import { buildReleased } from '../support/release.ts'
import { cpuTimeMicros } from '../support/server-stats.ts'
import { median, sum } from '../support/statistics.ts'
import { tabulate, type Metric, type Table } from '../support/table.ts'
import { analyzeRound, type ContentionResult } from '../support/timeline.ts'
import { verify } from '../support/verify.mjs'

const LEAD_IN_SLICES = 3
const ROUND_SLICES = 6
const DRAIN_TIMEOUT_MS = 30_000

interface Load {
  readonly title: string
  readonly processes: number
  /** The callers in each process. Each has an instance of its own. */
  readonly callers: number
  readonly permits: number
  readonly holdMs: number
  readonly holdJitter: number
  readonly relayDelayMs?: number
}

const LOADS: readonly Load[] = [
  {
    title: '16 processes, one permit',
    processes: 16,
    callers: 1,
    permits: 1,
    holdMs: 5,
    holdJitter: 0,
    relayDelayMs: 2,
  },
  {
    title: '100 instances, 20 permits',
    processes: 4,
    callers: 25,
    permits: 20,
    holdMs: 100,
    holdJitter: 0.5,
  },
]

interface Crowd {
  readonly bench: BenchContext
  readonly workers: Workers
  readonly url: string
}

interface RoundResult extends ContentionResult {
  readonly commandsPerGrant: number
  /** The share of one core that Redis used. */
  readonly serverCpu: number
}

let semaphoreCount = 0

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

async function measureServerCpu({ server }: BenchContext, from: number, to: number): Promise<number> {
  await sleep(from - now())
  const [beforeMicros, startedAt] = [await cpuTimeMicros(server), now()]
  await sleep(to - now())
  return ((await cpuTimeMicros(server)) - beforeMicros) / 1_000 / (now() - startedAt)
}

/** Runs one round. Rejects if the semaphore was never full, had too many holders or left a caller unserved. */
async function runRound(
  { bench, workers, url }: Crowd,
  load: Load,
  contender: Contender,
): Promise<RoundResult> {
  const { processes, callers, permits, holdMs, holdJitter } = load
  await workers.open(processes, { contender, url, instanceCount: callers })
  const beginAt = now()
  const sliceMs = ROUND_SLICES * bench.sliceMs
  const from = beginAt + LEAD_IN_SLICES * bench.sliceMs
  const to = from + sliceMs
  const work = { names: [`bench:crowd:${++semaphoreCount}`], callers, holdMs, holdJitter, pauseMs: 0 }
  const [timelines, commandCounts, serverCpu] = await Promise.all([
    workers.run(processes, { ...work, beginAt, endAt: to, drainMs: DRAIN_TIMEOUT_MS }),
    workers.call(processes, 'contend', 'countCommands', { from, to }) as Promise<number[]>,
    measureServerCpu(bench, from, to),
  ])
  await workers.close(processes)
  const result = analyzeRound(timelines, { ...work, processes, locks: 1, sliceMs, from, to })
  verify(
    result.maxHolders === permits,
    `expected a peak of ${permits} holders, but found ${result.maxHolders}`,
  )
  verify(result.stuck === 0, `${result.stuck} callers still waited ${DRAIN_TIMEOUT_MS} ms after the round`)
  return { ...result, serverCpu, commandsPerGrant: (sum(commandCounts) * 1_000) / sliceMs / result.granted }
}

function medianOf(
  name: string,
  better: 'higher' | 'lower',
  valueOf: (round: RoundResult) => number,
): Metric<RoundResult> {
  return { name, decimals: 0, better, of: (rounds) => median(rounds.map(valueOf)) }
}

const METRICS = [
  medianOf('grants/s', 'higher', ({ granted }) => granted),
  medianOf('commands', 'lower', ({ commandsPerGrant }) => commandsPerGrant),
  medianOf('Redis CPU, %', 'lower', ({ serverCpu }) => 100 * serverCpu),
  medianOf('p50 wait, ms', 'lower', ({ waits }) => waits.p50),
  medianOf('p99 wait, ms', 'lower', ({ waits }) => waits.p99),
]

async function measureCrowd(bench: BenchContext, load: Load): Promise<Table> {
  const { permits: holders, relayDelayMs } = load
  const ours: Contender = { ...LOCK, name: 'Holdfast permitSemaphore', setting: 'permits', holders }
  const contenders = [ours, { ...REDIS_SEMAPHORE, name: "redis-semaphore's Semaphore", holders }]
  if (bench.withRelease) contenders.push(buildReleased(ours))
  await using workers = new Workers(load.processes)
  using relay = relayDelayMs === undefined ? undefined : await startRelay(bench.server.url, relayDelayMs)
  const run = (contender: Contender): Promise<RoundResult> =>
    runRound({ bench, workers, url: relay?.url ?? bench.server.url }, load, contender)
  // The first round is the JIT warm-up.
  await interleave(contenders, { ...bench, rounds: 1 }, run)
  return tabulate(await interleave(contenders, bench, run), METRICS)
}

export const crowd: Case = {
  name: 'crowd',
  title: 'A crowd at a full semaphore',
  description: `Each instance has one caller, which asks for a permit again as soon as it has released one. In the first table,
holds last 5 ms, and a relay delays every reply and notification by 2 ms. In the second, holds last 50 to 150 ms, and four
processes have 25 instances each. A round lasts 3 s after a lead-in. Add \`--with-release\` to measure the latest release too.

**Commands** are those that the clients send for each grant, and **Redis CPU** is the server's share of one core. Holdfast costs
Redis more than the peer, which polls every 10 ms: its scripts do more, and each release sends a message to every waiting
instance. The peer's median wait is low where the last holder takes its permit again. A caller that still waits at the
end counts with its wait so far.`,
  workloads: LOADS.map((load) => ({ title: load.title, measure: (bench) => measureCrowd(bench, load) })),
}
