/**
 * Measures how long a process with high network latency waits for a lock. A second process, which runs next
 * to the server, acquires the same lock repeatedly.
 */
import { startProxy } from '../../test/support/proxy.js'
import { LOCK, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  formatNumber,
  interleave,
  bestPoints,
  labelOf,
} from '../support/case.js'
import type { Findings, Measured } from '../support/case.js'
import { analyzeRound, verifyExclusion, type Timeline } from '../support/timeline.js'
import { Worker } from '../support/processes.js'
import { verify } from '../support/verify.mjs'
import { waitingContenders } from '../support/settings.js'
import { median } from '../support/statistics.js'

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
type Series = Measured<RoundResult>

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
  verifyExclusion(analyzeRound(timelines, { ...options, from: beginAt, to: endAt, commands: 0, micros: 0 }))
  const { requestedAt, acquiredAt, waitingSince } = timelines[1]
  const grantedWaitsMs = Array.from(acquiredAt, (timeMs, i) => timeMs - (requestedAt[i] ?? NaN))
  verify(Math.min(...grantedWaitsMs) >= ROUND_TRIP_MS * 0.9, 'every distant grant should take a round trip')
  const waits = Array.from(acquiredAt, (timeMs, i) => Math.min(timeMs, endAt) - (requestedAt[i] ?? NaN))
  return {
    waits: [...waits, ...waitingSince.map((requestedAtMs) => endAt - requestedAtMs)],
    grants: acquiredAt.filter((timeMs) => timeMs < endAt).length,
  }
}

function longestWaitMs({ rounds }: Series): number {
  return Math.max(...rounds.flatMap(({ waits }) => waits))
}

function buildRow(series: Series): readonly [string, ...string[]] {
  const { contender, rounds } = series
  const figures = [
    longestWaitMs(series),
    median(rounds.flatMap(({ waits }) => waits)),
    median(rounds.map(({ grants }) => grants)),
  ]
  return [labelOf(contender), ...figures.map((figure) => formatNumber(figure))]
}

/**
 * Returns whether to measure a contender in this case. The case includes Holdfast's locks, libraries that
 * wait for a notification, and one polling library with its shortest retry delay.
 */
function isIncluded({ kind, client, setting, polls, retryMs, file }: Contender): boolean {
  if (kind === 'ours') return client === LOCK.client
  if (kind === 'baseline' || setting !== 'default') return false
  return polls === true ? file === 'redis-semaphore' && retryMs === 1 : true
}

export const distant: Case = {
  name: 'distant',
  title: 'A distant waiter',
  description: `One process next to the server acquires a lock repeatedly and holds it for ${HOLD_MS} ms. Another process has a round trip of ${ROUND_TRIP_MS} ms. The figure is the distant process's longest wait. A wait that lasts the whole round means that it never got the lock.`,
  async run(bench): Promise<Findings> {
    using proxy = await startProxy({ port: bench.server.port })
    proxy.delayRequests(ROUND_TRIP_MS / 2)
    proxy.delayReplies(ROUND_TRIP_MS / 2)
    await using nearWorker = new Worker()
    await using farWorker = new Worker()
    const contenders = waitingContenders().filter(
      (contender) => isIncluded(contender) && bench.isSelected(contender),
    )
    const processes = { near: nearWorker, far: farWorker, farUrl: proxy.url }
    const allSeries = await interleave(contenders, bench, (contender) =>
      runRound(bench, processes, contender),
    )
    const heading = `Wait times of a distant process, in rounds of ${formatNumber(bench.sliceMs * SLICES_PER_ROUND)} ms`
    return {
      aims: [],
      tables: [
        {
          title: heading,
          columns: ['longest ms', 'p50 ms', 'grants per round'],
          rows: allSeries.map(buildRow),
        },
      ],
      charts: [
        {
          file: 'distant',
          title: heading,
          value: 'longest wait, ms',
          lowerIsBetter: true,
          points: bestPoints(allSeries, { value: longestWaitMs, lowerIsBetter: true }),
        },
      ],
      raw: allSeries,
    }
  },
}
