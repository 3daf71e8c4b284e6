/** Measures many processes that compete for one lock over a network. */
import {
  BLPOP_QUEUE,
  LOCK,
  LOCK_USING,
  onDatabase,
  REDIS_SEMAPHORE,
  type Contender,
} from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { FLEET_STORES, measureRoundTrip, type FleetServer, type FleetStore } from '../support/fleet-stores.ts'
import { Workers } from '../support/processes.ts'
import { startRelay } from '../support/relay.ts'
import { buildReleased } from '../support/release.ts'
import { quantile, sum } from '../support/statistics.ts'
import { tabulate, type Metric, type Table } from '../support/table.ts'
import { analyzeRound, listWaits, verifyExclusion } from '../support/timeline.ts'
import { verify } from '../support/verify.mjs'

const RELAY_DELAY_MS = 3
const START_DELAY_MS = 30
const DRAIN_TIMEOUT_MS = 30_000
/** Before a round is measured, the fleet runs for this fraction of its length, so that a backlog forms. */
const LEAD_IN_FRACTION = 0.75

const FAIR_LOCK: Contender = { ...LOCK, name: 'Holdfast fairLock', setting: 'fair' }
const ON_POSTGRES = onDatabase('pg')
const CONTENDERS: readonly Contender[] = [
  LOCK,
  LOCK_USING,
  FAIR_LOCK,
  { ...LOCK, name: 'Holdfast spinLock', setting: 'spin', retryMs: 10 },
  { ...REDIS_SEMAPHORE, retryMs: 10 },
  BLPOP_QUEUE,
  ON_POSTGRES.lock,
  { ...FAIR_LOCK, client: 'pg' },
  { ...ON_POSTGRES.verrou, retryMs: 20 },
  ON_POSTGRES.sessionLock,
]

interface Load {
  readonly processes: number
  /** The callers in each process. Defaults to 1. */
  readonly callers?: number
  readonly relayDelayMs?: number
  readonly holdMs: number
  /** Whether each process blocks its event loop for a quarter of the time. */
  readonly isBusy?: boolean
  /** The length of a round, in slices. */
  readonly slices: number
  /** Divides the number of rounds, because they are longer than those of other cases. */
  readonly roundDivisor: number
}

const LOADS: readonly Load[] = [
  { processes: 4, holdMs: 5, slices: 2, roundDivisor: 3 },
  { processes: 16, holdMs: 5, slices: 4, roundDivisor: 2 },
  { processes: 16, holdMs: 5, isBusy: true, slices: 4, roundDivisor: 3 },
  // Serving everybody once takes three seconds, so short rounds would cut off the long waits.
  { processes: 50, holdMs: 50, slices: 20, roundDivisor: 5 },
]

/** Here hand-offs within a process alternate with turns in the waitlist. */
const TWO_CALLERS: Load = { processes: 8, callers: 2, relayDelayMs: 1, holdMs: 5, slices: 4, roundDivisor: 3 }

/** The JIT warm-up. It bypasses the relay, and leaves out large fleets, whose long holds hide slow code. */
const WARM_UP = { processes: 16, holdMs: 0, slices: 3 }

interface Fleet {
  readonly bench: BenchContext
  readonly workers: Workers
  readonly server: FleetServer
  readonly url: string
}

interface RoundResult {
  /** Grants per second. The next two fields are rates too. */
  readonly granted: number
  readonly toOtherProcess: number
  readonly sent: number
  readonly waits: readonly number[]
}

let lockCount = 0

/** Runs one round. Rejects if holds overlapped, a connection was refused or a caller was never served. */
async function runRound(
  { bench, workers, server, url }: Fleet,
  { processes, callers = 1, holdMs, isBusy, slices }: Omit<Load, 'roundDivisor'>,
  contender: Contender,
): Promise<RoundResult> {
  const sliceMs = bench.sliceMs * slices
  await workers.open(processes, { contender, url, listens: true })
  await workers.call(processes, 'contend', 'endWarmUp')
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_DELAY_MS
  const from = beginAt + sliceMs * LEAD_IN_FRACTION
  const to = from + sliceMs
  const load = { callers, holdMs, pauseMs: 0 }
  const names = [`bench:fleet:${++lockCount}`]
  const [timelines, commandCounts] = await Promise.all([
    workers.run(processes, { ...load, names, beginAt, endAt: to, drainMs: DRAIN_TIMEOUT_MS }),
    workers.call(processes, 'contend', 'countCommands', { from, to }) as Promise<number[]>,
    isBusy === true && workers.call(processes, 'contend', 'blockEventLoop', { to }),
  ])
  await workers.close(processes)
  verify(!(await server.hasRefusedConnection()), 'the server should have enough connections for all')
  const round = { ...load, processes, locks: 1, sliceMs, from, to }
  const result = analyzeRound(timelines, round)
  verifyExclusion(result)
  verify(result.stuck === 0, `${result.stuck} callers still waited ${DRAIN_TIMEOUT_MS} ms after the round`)
  const { granted, toOtherProcess } = result
  const sent = (sum(commandCounts) * 1_000) / sliceMs
  return { granted, toOtherProcess, sent, waits: listWaits(timelines, round) }
}

function perGrant(rounds: readonly RoundResult[], field: 'sent' | 'toOtherProcess'): number {
  return sum(rounds.map((round) => round[field])) / sum(rounds.map(({ granted }) => granted))
}

function rateMetric(name: string, fraction: number): Metric<RoundResult> {
  const of = (rounds: readonly RoundResult[]): number =>
    quantile(
      rounds.map(({ granted }) => granted),
      fraction,
    )
  return { name, decimals: 1, better: 'higher', of }
}

function waitMetric(percentile: number): Metric<RoundResult> {
  const of = (rounds: readonly RoundResult[]): number =>
    quantile(
      rounds.flatMap(({ waits }) => waits),
      percentile / 100,
    )
  return { name: `p${percentile} wait, ms`, decimals: 0, better: 'lower', of }
}

const METRICS: readonly Metric<RoundResult>[] = [
  rateMetric('grants/s', 0.5),
  { name: 'commands', decimals: 1, better: 'lower', of: (rounds) => perGrant(rounds, 'sent') },
  waitMetric(50),
  waitMetric(99),
  { name: 'moved, %', decimals: 0, of: (rounds) => 100 * perGrant(rounds, 'toOtherProcess') },
]

/** These show whether a difference from the release is more than noise. */
const SPREAD_METRICS = [rateMetric('slowest round', 0), rateMetric('fastest round', 1)]

async function measureFleet(bench: BenchContext, store: FleetStore, load: Load): Promise<Table> {
  const contenders = CONTENDERS.filter(({ client }) => client === store.client)
  if (bench.withRelease) contenders.push(buildReleased({ ...LOCK, client: store.client }))
  await using workers = new Workers(load.processes)
  await using server = await store.start(load.processes)
  const { callers = 1, relayDelayMs = RELAY_DELAY_MS } = load
  using relay = await startRelay(server.url, relayDelayMs)
  const warmUp = { ...WARM_UP, callers, processes: Math.min(WARM_UP.processes, load.processes) }
  await interleave(contenders, { ...bench, rounds: 1 }, (contender) =>
    runRound({ bench, workers, server, url: server.url }, warmUp, contender),
  )
  // Only now, because processes that are starting would inflate it.
  const roundTripMs = await measureRoundTrip(store, relay.url)
  verify(roundTripMs >= relayDelayMs, `a round trip should take ${relayDelayMs} ms, not ${roundTripMs}`)
  const rounds = Math.ceil(bench.rounds / load.roundDivisor)
  const all = await interleave(contenders, { ...bench, rounds }, (contender) =>
    runRound({ bench, workers, server, url: relay.url }, load, contender),
  )
  return {
    ...tabulate(all, bench.withRelease ? [...METRICS, ...SPREAD_METRICS] : METRICS),
    note: `Rounds: ${rounds} × ${(bench.sliceMs * load.slices) / 1_000} s. Round trip: ${roundTripMs.toFixed(1)} ms.`,
  }
}

function describeLoad({ processes, callers, isBusy, holdMs }: Load): string {
  const each = callers === undefined ? '' : ` × ${callers} callers`
  return `${processes} ${isBusy === true ? 'busy ' : ''}processes${each}, holds of ${holdMs} ms`
}

export const fleet: Case = {
  name: 'fleet',
  title: 'A fleet of processes',
  description: `Processes compete for one lock, and ask for it again at once. Each has one caller, and a relay delays every
reply and notification by ${RELAY_DELAY_MS} ms. In the table with two callers, the delay is ${TWO_CALLERS.relayDelayMs} ms.
A busy process blocks its event loop for 50 ms about every 200 ms, except
while it holds the lock. Add \`--with-release\` to measure the latest release beside the current code.

- **Commands** are those that the clients send for each grant, including subscriptions.
- **Moved** is the share of grants that go to another process. Where it is low, the last holder often re-acquires, which
  flatters the rate and the median.
- **Waits** are pooled over the rounds, each of which follows a lead-in of three quarters of its length. A caller that
  still waits at the end counts with its wait so far, so a p99 near the length of a round is a lower bound.
- **Cold starts are left out.** Holdfast opens its connection for notifications before the lead-in.
- **Settings.** redis-semaphore polls at its default of 10 ms, and \`@verrou/core\` every 20 ms instead of 250 ms. Shorter
  delays were not tried. The BLPOP queue and \`pg_advisory_lock\` show the limit: they renew nothing and write nothing to
  disk. The BLPOP queue is not a usable lock, because it never recovers from a crashed holder.
- **The processes share the cores** with the relay and the server. That overstates the time lost when many waiters wake
  or poll at once.`,
  workloads: FLEET_STORES.flatMap((store) =>
    (store.name === 'Redis' ? [...LOADS, TWO_CALLERS] : LOADS).map((load) => ({
      title: `${store.name}, ${describeLoad(load)}`,
      measure: (bench: BenchContext) => measureFleet(bench, store, load),
    })),
  ),
}
