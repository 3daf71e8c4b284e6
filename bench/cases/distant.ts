/**
 * Measures how long a process with high network latency waits for a lock. A second process, which runs next
 * to the server, acquires the same lock repeatedly.
 */
import { startProxy } from '../../test/support/proxy.ts'
import {
  LOCK,
  NODE_REDISSON,
  REDIS_SEMAPHORE,
  SIMPLE_REDIS_MUTEX,
  type Contender,
} from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { Worker } from '../support/processes.ts'
import { median } from '../support/statistics.ts'
import { tabulate, type Table } from '../support/table.ts'
import { analyzeRound, verifyExclusion, type Timeline } from '../support/timeline.ts'
import { verify } from '../support/verify.mjs'

const CONTENDERS = [LOCK, { ...REDIS_SEMAPHORE, retryMs: 1 }, NODE_REDISSON, SIMPLE_REDIS_MUTEX]
const ROUND_TRIP_MS = 20
const HOLD_MS = 20
/**
 * How long the caller with high network latency pauses after each release. The pause lets the process that
 * runs next to the server acquire the lock again.
 */
const PAUSE_MS = 100
/**
 * Each round runs this many times longer than the standard round (`sliceMs`). A short round would cut off the
 * long waits that this benchmark measures.
 */
const SLICES_PER_ROUND = 10
const START_DELAY_MS = 50
const DRAIN_TIMEOUT_MS = 3_000

/** The distant caller's wait times in one round, in ms. A wait is counted only up to the end of the round. */
interface RoundResult {
  readonly waits: readonly number[]
  readonly grants: number
}

interface NearAndFarWorkers {
  readonly near: Worker
  readonly far: Worker
  readonly farUrl: string
}

async function runRound(
  bench: BenchContext,
  { near, far, farUrl }: NearAndFarWorkers,
  contender: Contender,
): Promise<RoundResult> {
  const { server } = bench
  await near.call('contend', 'open', { contender, url: server.url })
  await far.call('contend', 'open', { contender, url: farUrl })
  const sliceMs = bench.sliceMs * SLICES_PER_ROUND
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_DELAY_MS
  const endAt = beginAt + sliceMs
  const jobInput = { names: ['bench:distant'], callers: 1, endAt, holdMs: HOLD_MS, drainMs: DRAIN_TIMEOUT_MS }
  const timelines = (await Promise.all([
    near.call('contend', 'run', { ...jobInput, beginAt, pauseMs: 0 }),
    far.call('contend', 'run', { ...jobInput, beginAt: beginAt + PAUSE_MS, pauseMs: PAUSE_MS }),
  ])) as [Timeline, Timeline]
  await Promise.all([near, far].map((worker) => worker.call('contend', 'close')))
  await server.send('FLUSHALL')

  const options = { processes: 2, callers: 1, locks: 1, sliceMs, holdMs: HOLD_MS, pauseMs: 0 }
  verifyExclusion(analyzeRound(timelines, { ...options, from: beginAt, to: endAt }))
  const { requestedAt, acquiredAt, waitingSince } = timelines[1]
  const grantedWaitsMs = Array.from(acquiredAt, (timeMs, i) => timeMs - (requestedAt[i] ?? NaN))
  verify(Math.min(...grantedWaitsMs) >= ROUND_TRIP_MS * 0.9, 'every distant grant should take a round trip')
  const waits = Array.from(acquiredAt, (timeMs, i) => Math.min(timeMs, endAt) - (requestedAt[i] ?? NaN))
  return {
    waits: [...waits, ...waitingSince.map((requestedAtMs) => endAt - requestedAtMs)],
    grants: acquiredAt.filter((timeMs) => timeMs < endAt).length,
  }
}

async function measure(bench: BenchContext): Promise<Table> {
  // Only an opaque proxy delays pub/sub messages too.
  using proxy = await startProxy({ port: bench.server.port, opaque: true })
  proxy.delayRequests(ROUND_TRIP_MS / 2)
  proxy.delayReplies(ROUND_TRIP_MS / 2)
  await using near = new Worker()
  await using far = new Worker()
  const all = await interleave(CONTENDERS, bench, (contender) =>
    runRound(bench, { near, far, farUrl: proxy.url }, contender),
  )
  const waitsOf = (rounds: readonly RoundResult[]) => rounds.flatMap(({ waits }) => waits)
  return tabulate(all, [
    { name: 'longest wait, ms', decimals: 0, better: 'lower', of: (rounds) => Math.max(...waitsOf(rounds)) },
    { name: 'p50 wait, ms', decimals: 0, better: 'lower', of: (rounds) => median(waitsOf(rounds)) },
    {
      name: 'grants per round',
      decimals: 0,
      better: 'higher',
      of: (rounds) => median(rounds.map(({ grants }) => grants)),
    },
  ])
}

export const distant: Case = {
  name: 'distant',
  title: 'A distant waiter',
  description: `A process next to Redis acquires a lock repeatedly and holds it for ${HOLD_MS} ms. The figures are those of
another process, which has a round trip of ${ROUND_TRIP_MS} ms. A round lasts 5 s, so a wait of 4.9 s never ended.`,
  workloads: [{ title: 'the distant process', measure }],
}
