/** Measures how long a distant process waits for a lock that a process next to the server keeps busy. */
import { startProxy } from '../../test/support/proxy.js'
import { LOCK, type Contender } from '../contenders/index.mjs'
import { type Bench, type Case, type Claim, digits, interleave, points, title } from '../support/case.js'
import type { Findings, Measured } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { judge, proveExclusion, type Notes } from '../support/judge.js'
import { Worker } from '../support/processes.js'
import { prove } from '../support/proofs.mjs'
import { ableToWait } from '../support/settings.js'
import { median } from '../support/statistics.js'

const ROUND_TRIP_MS = 20
const HOLD_MS = 20
/** The distant caller pauses this long after each release, so that the near process gets the lock back. */
const PAUSE_MS = 100
/** A round lasts this many slices. A caller that starves waits for the whole round. */
const SLICES = 10
const LONGEST_WAIT_MS = 1_500
const START_MS = 50
const DRAIN_MS = 3_000

/** The distant caller's waits in one round, in ms. The end of the round cuts the last one short. */
interface Round {
  readonly waits: readonly number[]
  readonly turns: number
}
type Series = Measured<Round>

interface Processes {
  readonly near: Worker
  readonly far: Worker
  readonly farUrl: string
}

async function round(bench: Bench, { near, far, farUrl }: Processes, contender: Contender): Promise<Round> {
  const { server } = bench
  await near.call('contend', 'open', { contender, url: server.url })
  await far.call('contend', 'open', { contender, url: farUrl })
  const sliceMs = bench.sliceMs * SLICES
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_MS
  const endAt = beginAt + sliceMs
  const input = { names: ['bench:distant'], callers: 1, endAt, holdMs: HOLD_MS, patienceMs: DRAIN_MS }
  const notes = (await Promise.all([
    near.call('contend', 'run', { ...input, beginAt, restMs: 0 }),
    far.call('contend', 'run', { ...input, beginAt: beginAt + PAUSE_MS, restMs: PAUSE_MS }),
  ])) as [Notes, Notes]
  await Promise.all([near, far].map((worker) => worker.call('contend', 'close')))
  await server.send('FLUSHALL')

  const shape = { processes: 2, callers: 1, locks: 1, sliceMs, holdMs: HOLD_MS, restMs: 0 }
  proveExclusion(judge(notes, { ...shape, from: beginAt, to: endAt, commands: 0, micros: 0 }))
  const { asked, entered, waitingSince } = notes[1]
  const granted = Array.from(entered, (at, i) => at - (asked[i] ?? NaN))
  prove(Math.min(...granted) >= ROUND_TRIP_MS * 0.9, 'every distant grant should take a round trip')
  const waits = Array.from(entered, (at, i) => Math.min(at, endAt) - (asked[i] ?? NaN))
  return {
    waits: [...waits, ...waitingSince.map((since) => endAt - since)],
    turns: entered.filter((at) => at < endAt).length,
  }
}

function longest({ rounds }: Series): number {
  return Math.max(...rounds.flatMap(({ waits }) => waits))
}

function row(series: Series): readonly [string, ...string[]] {
  const { contender, rounds } = series
  const figures = [
    longest(series),
    median(rounds.flatMap(({ waits }) => waits)),
    median(rounds.map(({ turns }) => turns)),
  ]
  return [title(contender), ...figures.map((figure) => digits(figure))]
}

function claim(series: Series): Claim {
  const aim = `${title(series.contender)}: longest wait ≤ ${digits(LONGEST_WAIT_MS)} ms`
  return atMost(aim, longest(series), LONGEST_WAIT_MS, 0)
}

/**
 * Selects Holdfast's locks, the peers that wait for a notification, and one polling peer with the shortest
 * delay.
 */
function isEntrant({ kind, client, setting, polls, retryMs, file }: Contender): boolean {
  if (kind === 'ours') return client === LOCK.client
  if (kind === 'baseline' || setting !== 'default') return false
  return polls === true ? file === 'redis-semaphore' && retryMs === 1 : true
}

export const distant: Case = {
  name: 'distant',
  title: 'A distant waiter',
  about: `One process next to the server acquires a lock repeatedly and holds it for ${HOLD_MS} ms. Another process has a round trip of ${ROUND_TRIP_MS} ms. The figure is the distant process's longest wait. A wait that lasts the whole round means that it never got the lock.`,
  async run(bench): Promise<Findings> {
    using proxy = await startProxy({ port: bench.server.port })
    proxy.delayRequests(ROUND_TRIP_MS / 2)
    proxy.delayReplies(ROUND_TRIP_MS / 2)
    await using near = new Worker()
    await using far = new Worker()
    const contenders = ableToWait().filter((one) => isEntrant(one) && bench.wanted(one))
    const processes = { near, far, farUrl: proxy.url }
    const all = await interleave(contenders, bench, (contender) => round(bench, processes, contender))
    const heading = `Wait times of a distant process, in rounds of ${digits(bench.sliceMs * SLICES)} ms`
    return {
      claims: all.filter(({ contender }) => contender.kind === 'ours').map(claim),
      tables: [{ title: heading, columns: ['longest ms', 'p50 ms', 'grants per round'], rows: all.map(row) }],
      charts: [
        {
          file: 'distant',
          title: heading,
          value: 'longest wait, ms',
          lowIsGood: true,
          points: points(all, { value: longest, lowIsGood: true }),
        },
      ],
      raw: all,
    }
  },
}
