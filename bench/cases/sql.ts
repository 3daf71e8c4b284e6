/** Measures uncontended locks and hand-overs on PostgreSQL and MariaDB, and the databases' own locks. */
import mysql, { type RowDataPacket } from 'mysql2/promise'
import pg from 'pg'
import { onDatabases, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  type AimResult,
  formatNumber,
  interleave,
  formatEstimate,
  ratio,
  labelOf,
  mergeFindings,
} from '../support/case.js'
import type { Findings, Measured, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/aims.js'
import { DATABASES, type Database } from '../support/databases.js'
import { Worker, Workers } from '../support/processes.js'
import { becomesTrue, verify } from '../support/verify.mjs'
import { best } from '../support/settings.js'
import { median, quantile } from '../support/statistics.js'
import { takeTurns } from '../support/turns.js'

const MAX_CALLERS = 64
const CALLER_COUNTS = [1, 16, MAX_CALLERS]
/**
 * The throughput target for `Lock` on PostgreSQL, keyed by the number of callers. Each value is the minimum
 * ratio to the throughput of plain SQL statements.
 */
const MIN_RATIO_TO_PLAIN_SQL: Readonly<Record<number, number>> = { 1: 0.8, [MAX_CALLERS]: 4 }
const ROUND_MULTIPLIER = 3
const WARM_UP_MS = 700
const MAX_RATIO_TO_NOTIFY_LATENCY = 2
const HOLD_MS = 50
const SLICES_PER_ROUND = 4

const NOTIFY_BASELINE: Contender = {
  name: 'NOTIFY and one statement',
  kind: 'baseline',
  file: 'notify-baseline',
  client: 'pg',
  setting: 'default',
}

/** Verifies that each commit waits for the disk, which is the default. */
async function verifyDurability({ name, client }: Database, url: string): Promise<void> {
  let isDurable: unknown
  if (client === 'pg') {
    const connection = new pg.Client(url)
    await connection.connect()
    const sql =
      "SELECT current_setting('fsync') = 'on' AND current_setting('synchronous_commit') = 'on' AS durable"
    isDurable = (await connection.query<{ durable: boolean }>(sql)).rows[0]?.durable
    await connection.end()
  } else {
    const connection = await mysql.createConnection(url.replace(/^mariadb/, 'mysql'))
    const [rows] = await connection.query<RowDataPacket[]>('SELECT @@innodb_flush_log_at_trx_commit AS flush')
    isDurable = rows[0]?.['flush'] === 1
    await connection.end()
  }
  verify(isDurable === true, `${name} should wait for the disk at each commit`)
}

interface SliceResult {
  readonly perSecond: number
  /** The number of statements sent per acquire/release pair. */
  readonly sent: number
  /** The number of connections that sent statements. */
  readonly connections: number
}

const RATE_METRIC = { name: 'pairs/s', of: ({ perSecond }: SliceResult): number => perSecond }

type Series = Measured<SliceResult>

interface DatabaseTarget {
  readonly database: Database
  /** The server's URL. MariaDB's uses the `mysql:` scheme, which mysql2 expects. */
  readonly url: string
}

async function measurePairs(
  bench: BenchContext,
  { database, url }: DatabaseTarget,
  callers: number,
): Promise<readonly Series[]> {
  const contenders = onDatabases
    .filter(({ client }) => client === database.client)
    // With the most callers, measure only the default lock and the plain SQL baseline. The other contenders
    // need one connection per caller, and their pools have only 16 connections.
    .filter((contender) => callers < MAX_CALLERS || isPlainSqlBaseline(contender) || isDefaultLock(contender))
    .filter(bench.isSelected)
  await using worker = new Worker()
  await worker.call('pairs', 'prepare', { contenders, url })
  const runSlice = async (contender: Contender, sliceMs: number): Promise<SliceResult> =>
    (await worker.call('pairs', 'slice', {
      index: contenders.indexOf(contender),
      callers,
      sliceMs,
    })) as SliceResult
  for (const contender of contenders) {
    // A connection pool opens its connections one by one, so repeat the warm-up until all of them are in use.
    const requiredConnections = contender.kind === 'peer' || contender.file === 'session-lock' ? callers : 1
    const isWarm = await becomesTrue(
      async () => (await runSlice(contender, WARM_UP_MS)).connections >= requiredConnections,
    )
    verify(isWarm, `${labelOf(contender)} should use ${requiredConnections} connections`)
  }
  const rounds = bench.rounds * ROUND_MULTIPLIER
  const showProgress = (message: string): void =>
    bench.showProgress(`${database.name}, callers: ${callers}, ${message}`)
  return await interleave(contenders, { rounds, showProgress }, (contender) =>
    runSlice(contender, bench.sliceMs),
  )
}

function isDefaultLock({ kind, setting }: Contender): boolean {
  return kind === 'ours' && setting === 'default'
}

function isPlainSqlBaseline({ file }: Contender): boolean {
  return file === 'bare-statements'
}

function findLockSeries(allSeries: readonly Series[]): Series | undefined {
  return allSeries.find(({ contender }) => isDefaultLock(contender))
}

function findPlainSqlSeries(allSeries: readonly Series[]): Series | undefined {
  return allSeries.find(({ contender }) => isPlainSqlBaseline(contender))
}

function buildTable(name: string, callers: number, allSeries: readonly Series[]): Table {
  const referenceSeries = [findLockSeries(allSeries), findPlainSqlSeries(allSeries)]
  const rows = allSeries.map((series): Table['rows'][number] => [
    labelOf(series.contender),
    formatNumber(median(series.rounds.map(({ perSecond }) => perSecond))),
    ...referenceSeries.map((reference) =>
      reference === undefined ? '' : formatEstimate(ratio(series, reference, RATE_METRIC.of)),
    ),
    formatNumber(median(series.rounds.map(({ sent }) => sent)), 2),
  ])
  const callerLabel = callers === 1 ? 'one caller' : `${callers} callers, each on its own lock`
  return {
    title: `${name}, ${callerLabel}`,
    columns: ['pairs/s', 'ratio to Lock (95 % CI)', 'ratio to bare statements', 'statements per pair'],
    rows,
  }
}

function evaluateAims(name: string, callers: number, allSeries: readonly Series[]): readonly AimResult[] {
  const aimPrefix = callers === 1 ? `${name}, 1 caller` : `${name}, ${callers} callers`
  const minRatioToBaseline = name === 'PostgreSQL' ? MIN_RATIO_TO_PLAIN_SQL[callers] : undefined
  const [lock, baseline] = [findLockSeries(allSeries), findPlainSqlSeries(allSeries)]
  const baselineAims =
    minRatioToBaseline === undefined || lock === undefined || baseline === undefined
      ? []
      : [
          atLeast(
            `${aimPrefix}: Lock ≥ ${minRatioToBaseline} × ${baseline.contender.name}`,
            ratio(lock, baseline, RATE_METRIC.of),
            minRatioToBaseline,
          ),
        ]
  return [...baselineAims, ...evaluatePeerAims(aimPrefix, allSeries)]
}

function evaluatePeerAims(aimPrefix: string, allSeries: readonly Series[]): readonly AimResult[] {
  const [lock, peer] = ['ours', 'peer'].map((kind) =>
    best(
      allSeries.filter(({ contender }) => contender.kind === kind),
      RATE_METRIC,
    ),
  )
  if (lock === undefined || peer === undefined) return []
  const aimLabel = `${aimPrefix}: ${labelOf(lock.contender)} ahead of ${peer.contender.name}`
  return [atLeast(aimLabel, ratio(lock, peer, RATE_METRIC.of), 1)]
}

/** Latencies in ms, from the release in one process to the acquisition in the other. */
type Latencies = readonly number[]

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

async function measureNotifyBaseline(workers: Workers, url: string, sliceMs: number): Promise<Latencies> {
  const pids = await workers.call(2, 'notify-baseline', 'open', { url })
  const latenciesByProcess = (await workers.call(2, 'notify-baseline', 'run', {
    pids,
    endAt: now() + sliceMs,
  })) as number[][]
  await workers.call(2, 'notify-baseline', 'close')
  return latenciesByProcess.flat()
}

async function measureHandOvers(bench: BenchContext, { database, url }: DatabaseTarget): Promise<Findings> {
  const lockContenders = onDatabases.filter(
    (contender) => contender.client === database.client && isDefaultLock(contender),
  )
  const contenders = [
    ...(database.client === 'pg' ? [NOTIFY_BASELINE] : []),
    ...lockContenders.filter(bench.isSelected),
  ]
  await using workers = new Workers(2)
  const sliceMs = bench.sliceMs * SLICES_PER_ROUND
  const handOverOptions = { url, processes: 2, holdMs: HOLD_MS, sliceMs }
  const run = async (contender: Contender): Promise<Latencies> =>
    contender === NOTIFY_BASELINE
      ? measureNotifyBaseline(workers, url, sliceMs)
      : (await takeTurns(workers, contender, handOverOptions)).handOvers
  for (const contender of contenders) await run(contender)
  const showProgress = (message: string): void =>
    bench.showProgress(`${database.name}, wake-up times, ${message}`)
  const allSeries = await interleave(contenders, { rounds: bench.rounds, showProgress }, run)
  const rows = allSeries.map(({ contender, rounds }): Table['rows'][number] => {
    const latencies = rounds.flat()
    const quantileCells = [0.5, 0.99, 1].map((fraction) => formatNumber(quantile(latencies, fraction), 1))
    return [labelOf(contender), ...quantileCells, formatNumber(latencies.length)]
  })
  const heading = `${database.name}, 2 processes, holds of ${HOLD_MS} ms: wake-up time`
  const columns = ['p50 ms', 'p99 ms', 'longest ms', 'wake-ups']
  return {
    aims: evaluateHandOverAims(allSeries),
    tables: [{ title: heading, columns, rows }],
    charts: [],
    raw: allSeries,
  }
}

function evaluateHandOverAims(allSeries: readonly Measured<Latencies>[]): readonly AimResult[] {
  const [baseline, lock] = [NOTIFY_BASELINE.kind, 'ours'].map((kind) =>
    allSeries.find(({ contender }) => contender.kind === kind),
  )
  if (baseline === undefined || lock === undefined) return []
  const aim = `PostgreSQL, 2 processes: the wake-up time ≤ ${MAX_RATIO_TO_NOTIFY_LATENCY} × ${NOTIFY_BASELINE.name}`
  return [atMost(aim, ratio(lock, baseline, median), MAX_RATIO_TO_NOTIFY_LATENCY)]
}

async function measureDatabase(database: Database, bench: BenchContext): Promise<Findings> {
  await using server = await database.start()
  await verifyDurability(database, server.url)
  const target = { database, url: server.url.replace(/^mariadb/, 'mysql') }
  const partialFindings: Findings[] = []
  for (const callers of CALLER_COUNTS) {
    const allSeries = await measurePairs(bench, target, callers)
    const aimsAndTables = {
      aims: evaluateAims(database.name, callers, allSeries),
      tables: [buildTable(database.name, callers, allSeries)],
    }
    partialFindings.push({ ...aimsAndTables, charts: [], raw: allSeries })
  }
  return mergeFindings([...partialFindings, await measureHandOvers(bench, target)])
}

export const sql: Case = {
  name: 'sql',
  title: 'Databases',
  description:
    "Compares `Lock` on PostgreSQL and MariaDB, at their default durability, with the databases' own locks, which occupy a connection and end with it. They get a pool of 16 connections and prepared statements. A `Lock` is a row, and each grant waits for the disk. On PostgreSQL its release does not wait (`synchronous_commit = off`), while that of `@verrou/core` does. On MariaDB both libraries wait for both commits. The bare statements are one plain UPDATE to acquire and one to release, with the durability and the three connections of `Lock`. Wake-up times are measured as on Redis, with one lock.",
  async run(bench): Promise<Findings> {
    const findingsByDatabase: Findings[] = []
    for (const database of DATABASES) findingsByDatabase.push(await measureDatabase(database, bench))
    return mergeFindings(findingsByDatabase)
  },
}
