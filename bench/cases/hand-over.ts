/** Measures the time from a release in one process to the next acquisition in another. */
import { LOCK, type Contender } from '../contenders/index.mjs'
import { type Bench, type Case, type Claim, digits, points, ratio, title, together } from '../support/case.js'
import type { Findings, Measured, Table } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { contest, type Participants } from '../support/contest.js'
import { proveWaiting } from '../support/judge.js'
import { Workers } from '../support/processes.js'
import { participantsOf, REDISSON, startRedisson } from '../support/redisson.js'
import { ableToWait, measureBest, type Metric } from '../support/settings.js'
import { bootstrap, median, quantile } from '../support/statistics.js'

/** The numbers of processes and locks. More locks give more hand-overs in the same time. */
interface Crowd {
  readonly processes: number
  readonly locks: number
  readonly file: string
}

const HOLD_MS = 50
/** A hold is long, so a round lasts this many slices. */
const SLICES = 2
const CROWDS: readonly Crowd[] = [
  { processes: 2, locks: 4, file: 'hand-over' },
  { processes: 4, locks: 8, file: 'hand-over-4' },
]
/** A longer delay between attempts only leaves the lock idle for longer. */
const MAX_RETRY_MS = 5
const TIMES_MESSAGE = 1.2

const MESSAGE: Contender = {
  name: 'a message and one script',
  kind: 'baseline',
  file: 'message',
  client: 'ioredis',
  setting: 'default',
}

/** The latency of each hand-over in a round, in ms. */
type Latencies = readonly number[]
type Series = Measured<Latencies>

const P99: Metric<Latencies> = { name: 'p99 ms', of: (all) => quantile(all, 0.99), lowIsGood: true }

async function messages(
  { server, sliceMs }: Bench,
  workers: Workers,
  { processes }: Crowd,
): Promise<Latencies> {
  const pids = await workers.call(processes, 'message', 'open', { url: server.url })
  const endAt = Number(process.hrtime.bigint()) / 1e6 + sliceMs * SLICES
  const all = (await workers.call(processes, 'message', 'run', { pids, endAt })) as number[][]
  await workers.call(processes, 'message', 'close')
  return all.flat()
}

async function handOvers(
  bench: Bench,
  participants: Participants,
  { contender, crowd }: { readonly contender: Contender; readonly crowd: Crowd },
): Promise<Latencies> {
  const { processes, locks } = crowd
  const sliceMs = bench.sliceMs * SLICES
  const options = { processes, callers: 1, locks, sliceMs, holdMs: HOLD_MS, restMs: HOLD_MS / 2 }
  const found = await contest({ server: bench.server, participants }, contender, options)
  proveWaiting(found, sliceMs)
  return found.handOvers
}

function part({ rounds }: Series, fraction: number): number {
  return quantile(rounds.flat(), fraction)
}

function row(series: Series): readonly [string, ...string[]] {
  const parts = [0.5, 0.99, 1].map((at) => digits(part(series, at), 2))
  return [title(series.contender), ...parts, digits(series.rounds.flat().length)]
}

function claims(all: readonly Series[], { processes }: Crowd): readonly Claim[] {
  const [ours, message] = [LOCK, MESSAGE].map((one) =>
    all.find(({ contender }) => title(contender) === title(one)),
  )
  if (ours === undefined || message === undefined) return []
  const aim = `${processes} processes: p50 ≤ ${TIMES_MESSAGE} × ${MESSAGE.name}`
  const p50 = atMost(aim, ratio(ours, message, median), TIMES_MESSAGE)
  const peers = all.filter(({ contender }) => contender.kind === 'peer')
  const [peer] = peers.sort((a, b) => part(a, 0.99) - part(b, 0.99))
  if (peer === undefined) return [p50]
  // One round has too few hand-overs for a p99, so the rounds are pooled.
  const pooled = ({ rounds }: Series, picked: readonly number[]): number =>
    P99.of(picked.flatMap((round) => rounds[round] ?? []))
  const p99 = bootstrap([...ours.rounds.keys()], (picked) => pooled(ours, picked) / pooled(peer, picked))
  return [p50, atMost(`${processes} processes: p99 ≤ 1 × ${title(peer.contender)}, the best peer`, p99, 1)]
}

export const handOver: Case = {
  name: 'hand-over',
  title: 'Hand-over between processes',
  about:
    'Each hold lasts 50 ms. A caller requests the lock again about 25 ms after its release, so it is waiting when the next hold ends. The latency runs from the release in one process to the acquisition in another. The baseline is one message and the acquire script. Two processes share four locks, and each release wakes one waiter. Four processes share eight locks, and each release wakes three waiters, which compete for the cores.',
  async run(bench): Promise<Findings> {
    const { server, wanted } = bench
    const processes = Math.max(...CROWDS.map((crowd) => crowd.processes))
    await using workers = new Workers(processes)
    await using redisson = wanted(REDISSON) ? await startRedisson(server, processes) : undefined
    const contenders = [
      MESSAGE,
      ...ableToWait().filter((one) => (one.retryMs ?? 0) <= MAX_RETRY_MS && wanted(one)),
      ...(redisson === undefined ? [] : [REDISSON]),
    ]
    const parts: Findings[] = []
    // The most processes first, so that one warm-up serves all.
    for (const crowd of [...CROWDS].reverse()) {
      const run = (contender: Contender): Promise<Latencies> =>
        contender === MESSAGE
          ? messages(bench, workers, crowd)
          : handOvers(bench, participantsOf(contender, { workers, redisson }), { contender, crowd })
      const { all, trials } = await measureBest(bench, { contenders, metrics: [P99], run })
      parts.unshift(findings(all, trials, crowd))
    }
    return together(parts)
  },
}

function findings(all: readonly Series[], trials: Table, crowd: Crowd): Findings {
  const { processes, file } = crowd
  return {
    claims: claims(all, crowd),
    tables: [
      {
        title: `${processes} processes, holds of ${HOLD_MS} ms: hand-over latency`,
        columns: ['p50 ms', 'p99 ms', 'longest ms', 'hand-overs'],
        rows: all.map(row),
      },
      trials,
    ],
    charts: [
      {
        file,
        title: `Hand-over latency, ${processes} processes`,
        value: 'median, ms',
        logarithmic: true,
        lowIsGood: true,
        points: points(all, { value: (series) => part(series, 0.5), lowIsGood: true }),
      },
    ],
    raw: all,
  }
}
