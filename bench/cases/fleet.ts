/** Measures many processes, with one caller each, that compete for one lock over a network. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ensureRelease, LATEST_RELEASE } from '../../tools/test/release.mjs'
import { inFleets, type Contender } from '../contenders/index.mjs'
import { atLeast, atMost } from '../support/aims.js'
import { formatNumber, interleave, labelOf, mergeFindings, ratio } from '../support/case.js'
import type { AimResult, BenchContext, Case, Findings, Measured, Table } from '../support/case.js'
import { FLEET_STORES, measureRoundTrip, type FleetServer, type FleetStore } from '../support/fleet-stores.js'
import { Workers } from '../support/processes.js'
import { startRelay } from '../support/relay.js'
import { median, quantile } from '../support/statistics.js'
import { analyzeRound, listWaits, verifyExclusion } from '../support/timeline.js'
import { verify } from '../support/verify.mjs'

const RELAY_DELAY_MS = 3
const START_DELAY_MS = 30
const DRAIN_TIMEOUT_MS = 30_000
/**
 * Before a round is measured, the fleet runs for this fraction of its length, so that a backlog forms. Each round has new
 * clients, and on PostgreSQL they take seconds to open their connections for notifications.
 */
const LEAD_IN_FRACTION = 0.75
const MIN_RATIO_TO_PEER = 0.85
const MAX_COMMANDS_PER_GRANT = 10
const MAX_P99_TO_MEDIAN = 2

interface Workload {
  readonly processes: number
  readonly holdMs: number
  /** Whether each process blocks its event loop for a quarter of the time. */
  readonly isBusy?: boolean
  /** The length of a round, in slices. */
  readonly slices: number
  /** Divides the number of rounds, because they are longer than those of other cases. */
  readonly roundDivisor: number
  readonly aims?: readonly ('rate' | 'commands' | 'order')[]
}

const WORKLOADS: readonly Workload[] = [
  { processes: 4, holdMs: 5, slices: 2, roundDivisor: 3 },
  { processes: 16, holdMs: 5, slices: 4, roundDivisor: 2, aims: ['rate', 'commands', 'order'] },
  { processes: 16, holdMs: 5, isBusy: true, slices: 4, roundDivisor: 3 },
  // Serving everybody once takes three seconds, so short rounds would cut off the long waits.
  { processes: 50, holdMs: 50, slices: 20, roundDivisor: 5, aims: ['commands'] },
]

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
type Series = Measured<RoundResult>

let lockCount = 0

/** Runs one round. Rejects if holds overlapped, a connection was refused or a caller was never served. */
async function runRound(
  { bench, workers, server, url }: Fleet,
  { processes, holdMs, isBusy, slices }: Omit<Workload, 'roundDivisor'>,
  contender: Contender,
): Promise<RoundResult> {
  const sliceMs = bench.sliceMs * slices
  await workers.open(processes, { contender, url })
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_DELAY_MS
  const from = beginAt + sliceMs * LEAD_IN_FRACTION
  const to = from + sliceMs
  const load = { callers: 1, holdMs, pauseMs: 0 }
  const names = [`bench:fleet:${++lockCount}`]
  const [timelines, commandCounts] = await Promise.all([
    workers.run(processes, { ...load, names, beginAt, endAt: to, drainMs: DRAIN_TIMEOUT_MS }),
    workers.call(processes, 'contend', 'countCommands', { from, to }) as Promise<number[]>,
    isBusy === true && workers.call(processes, 'contend', 'blockEventLoop', { to }),
  ])
  await workers.close(processes)
  verify(!(await server.hasRefusedConnection()), 'the server should have enough connections for all')
  const round = { ...load, processes, locks: 1, sliceMs, from, to, commands: 0, micros: 0 }
  const result = analyzeRound(timelines, round)
  verifyExclusion(result)
  verify(result.stuck === 0, `${result.stuck} callers still waited ${DRAIN_TIMEOUT_MS} ms after the round`)
  const { granted, toOtherProcess } = result
  const sent = (sum(commandCounts) * 1_000) / sliceMs
  return { granted, toOtherProcess, sent, waits: listWaits(timelines, round) }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function perGrant({ rounds }: Series, field: 'sent' | 'toOtherProcess'): number {
  return sum(rounds.map((round) => round[field])) / sum(rounds.map(({ granted }) => granted))
}

function waitsOf({ rounds }: Series): readonly number[] {
  return rounds.flatMap(({ waits }) => waits)
}

const COLUMNS: Readonly<Record<string, (series: Series) => string>> = {
  'grants/s': ({ rounds }) => formatNumber(median(rounds.map(({ granted }) => granted)), 1),
  'commands per grant': (series) => formatNumber(perGrant(series, 'sent'), 1),
  'p50 ms': (series) => formatNumber(median(waitsOf(series))),
  'p99 ms': (series) => formatNumber(quantile(waitsOf(series), 0.99)),
  'to another process, %': (series) => formatNumber(100 * perGrant(series, 'toOtherProcess')),
  waits: (series) => formatNumber(waitsOf(series).length),
}

function evaluateAims(
  title: string,
  all: readonly Series[],
  { aims = [], roundMs }: Pick<Workload, 'aims'> & { readonly roundMs: number },
): readonly AimResult[] {
  const lock = all.find(({ contender }) => contender.name === 'Lock')
  const peer = all.find(({ contender }) => contender.file === 'redis-semaphore')
  if (lock === undefined) return []
  const p99 = quantile(waitsOf(lock), 0.99)
  const results = {
    rate:
      peer &&
      atLeast(
        `${title}: Lock ≥ ${MIN_RATIO_TO_PEER} × ${labelOf(peer.contender)}`,
        ratio(lock, peer, ({ granted }) => granted),
        MIN_RATIO_TO_PEER,
      ),
    commands: atMost(
      `${title}: commands per grant ≤ ${MAX_COMMANDS_PER_GRANT}`,
      perGrant(lock, 'sent'),
      MAX_COMMANDS_PER_GRANT,
    ),
    order: atMost(
      `${title}: p99 wait ≤ ${MAX_P99_TO_MEDIAN} × the median`,
      // Waits that the end of the round has cut off look alike, and must not pass for order.
      p99 < roundMs ? p99 / median(waitsOf(lock)) : Infinity,
      MAX_P99_TO_MEDIAN,
    ),
  }
  return aims.flatMap((aim) => results[aim] ?? [])
}

function titleOf({ name }: FleetStore, { processes, isBusy, holdMs }: Workload): string {
  return `${name}, ${processes} ${isBusy === true ? 'busy ' : ''}processes, holds of ${holdMs} ms`
}

/** What the command line selects on one store. */
interface Selection {
  readonly store: FleetStore
  readonly workloads: readonly Workload[]
  readonly contenders: readonly Contender[]
}

function largestFleet(workloads: readonly Workload[]): number {
  return Math.max(...workloads.map(({ processes }) => processes))
}

async function measureStore(
  bench: BenchContext,
  workers: Workers,
  { store, workloads, contenders }: Selection,
): Promise<Findings> {
  await using server = await store.start(largestFleet(workloads))
  using relay = await startRelay(server.url, RELAY_DELAY_MS)
  const warmUp = { ...WARM_UP, processes: Math.min(WARM_UP.processes, largestFleet(workloads)) }
  await interleave(contenders, { ...bench, rounds: 1 }, (contender) =>
    runRound({ bench, workers, server, url: server.url }, warmUp, contender),
  )
  // Only now, because processes that are starting would inflate it.
  const roundTripMs = await measureRoundTrip(store, relay.url)
  verify(roundTripMs >= RELAY_DELAY_MS, `a round trip should take ${RELAY_DELAY_MS} ms, not ${roundTripMs}`)
  const parts: Findings[] = []
  for (const workload of workloads) {
    const title = titleOf(store, workload)
    const rounds = Math.ceil(bench.rounds / workload.roundDivisor)
    const roundMs = bench.sliceMs * workload.slices
    const showProgress = (message: string): void => bench.showProgress(`${title}, ${message}`)
    const all = await interleave(contenders, { rounds, showProgress }, (contender) =>
      runRound({ bench, workers, server, url: relay.url }, workload, contender),
    )
    const table: Table = {
      title: `${title}: ${rounds} × ${formatNumber(roundMs)} ms, round trip ${formatNumber(roundTripMs, 1)} ms`,
      columns: Object.keys(COLUMNS),
      rows: all.map((series) => [
        labelOf(series.contender),
        ...Object.values(COLUMNS).map((formatCell) => formatCell(series)),
      ]),
    }
    const aims = evaluateAims(title, all, { ...workload, roundMs })
    parts.push({ aims, tables: [table], charts: [], raw: all })
  }
  return mergeFindings(parts)
}

/** Builds the latest release, and returns its `Lock` on each store. */
function buildReleasedLocks(): readonly Contender[] {
  const folder = ensureRelease(LATEST_RELEASE)
  execFileSync(process.execPath, ['tools/build/build.mjs', '--if-stale'], { cwd: folder })
  const build = pathToFileURL(join(folder, 'dist/index.cjs')).href
  return inFleets
    .filter(({ name }) => name === 'Lock')
    .map((lock) => ({ ...lock, name: `Lock of ${LATEST_RELEASE}`, build }))
}

export const fleet: Case = {
  name: 'fleet',
  title: 'A fleet of processes',
  description: `Each of 4, 16 or 50 processes has one caller, which holds one shared lock for 5 or 50 ms and asks for it again at once. A relay adds ${RELAY_DELAY_MS} ms to each round trip. The aims are for \`Lock\`.`,
  async run(bench): Promise<Findings> {
    const contenders = [...inFleets, ...(bench.withRelease ? buildReleasedLocks() : [])]
    const selections = FLEET_STORES.map((store) => ({
      store,
      workloads: WORKLOADS.filter((workload) => bench.isWorkloadSelected(titleOf(store, workload))),
      contenders: contenders.filter((each) => each.client === store.client && bench.isSelected(each)),
    })).filter((selection) => selection.workloads.length > 0 && selection.contenders.length > 0)
    if (selections.length === 0) throw new Error('--workload and --only select nothing')
    await using workers = new Workers(largestFleet(selections.flatMap(({ workloads }) => workloads)))
    const parts: Findings[] = []
    for (const selection of selections) parts.push(await measureStore(bench, workers, selection))
    return mergeFindings(parts)
  },
}
