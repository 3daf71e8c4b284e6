/**
 * Measures requests, wake-up time and wake-ups of locks on ZooKeeper, and compares them with Curator.
 */
import { startZookeeper } from '../../test/support/zookeeper/server.js'
import { ensureZookeeper } from '../../tools/servers/zookeeper.mjs'
import { onZooKeeper, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  type AimResult,
  formatNumber,
  interleave,
  ratio,
  labelOf,
  mergeFindings,
} from '../support/case.js'
import type { Findings, Measured, Table } from '../support/case.js'
import { atMost } from '../support/aims.js'
import type { Participants } from '../support/contention.js'
import { CURATOR, startCurator } from '../support/curator.js'
import type { ContentionResult } from '../support/timeline.js'
import { Worker, Workers } from '../support/processes.js'
import { median, quantile } from '../support/statistics.js'
import { takeTurns } from '../support/turns.js'
import { ZooKeeperStatsReader } from '../support/zookeeper-stats.js'

const HOLD_MS = 50
const SLICES_PER_ROUND = 4
const WAITER_COUNT = 1_000
const LOCK_NAME = 'waited'

type Series = Measured<ContentionResult>

/** The server's address and the processes that use it. */
interface Environment {
  readonly url: string
  readonly port: number
  readonly workers: Participants
  readonly curator: Participants
}

/**
 * Measures each contender. With one process this measures an uncontended lock, and with two processes it
 * measures hand-overs between them.
 */
function measureContenders(
  bench: BenchContext,
  { url, port, workers, curator }: Environment,
  processes: 1 | 2,
) {
  const statsReader = new ZooKeeperStatsReader(port)
  const isUncontended = processes === 1
  const options = {
    ...{
      url,
      processes,
      holdMs: isUncontended ? 0 : HOLD_MS,
      sliceMs: bench.sliceMs * (isUncontended ? 1 : SLICES_PER_ROUND),
    },
    commands: async () => (await statsReader.read()).requests,
  }
  const contenders = [...onZooKeeper, CURATOR]
    .filter(({ holders }) => isUncontended || holders === undefined)
    .filter(bench.isSelected)
  const showProgress = (message: string): void => bench.showProgress(`${processes} processes, ${message}`)
  return interleave(contenders, { rounds: bench.rounds, showProgress }, (contender) =>
    takeTurns(contender === CURATOR ? curator : workers, contender, options),
  )
}

function formatRequestCount({ rounds }: Series): string {
  return formatNumber(median(rounds.map(({ executed }) => executed)), 1)
}

function buildUncontendedTable(allSeries: readonly Series[]): Table {
  const rows = allSeries.map((series): Table['rows'][number] => [
    labelOf(series.contender),
    formatRequestCount(series),
    formatNumber(median(series.rounds.map(({ granted }) => granted))),
  ])
  return { title: 'No contention, one caller', columns: ['requests per pair', 'pairs/s'], rows }
}

function buildHandOverTable(allSeries: readonly Series[]): Table {
  const rows = allSeries.map((series): Table['rows'][number] => {
    const latencies = series.rounds.flatMap(({ handOvers }) => handOvers)
    const quantileCells = [0.5, 0.99, 1].map((fraction) => formatNumber(quantile(latencies, fraction), 1))
    return [
      labelOf(series.contender),
      formatRequestCount(series),
      ...quantileCells,
      formatNumber(latencies.length),
    ]
  })
  const heading = `2 processes, holds of ${HOLD_MS} ms: wake-up time`
  return {
    title: heading,
    columns: ['requests per grant', 'p50 ms', 'p99 ms', 'longest ms', 'wake-ups'],
    rows,
  }
}

function evaluateCuratorAims(allSeries: readonly Series[]): readonly AimResult[] {
  const [lock, curator] = ['lock', CURATOR.name].map((name) =>
    allSeries.find(({ contender }) => contender.name === name),
  )
  if (lock === undefined || curator === undefined) return []
  const latencyRatio = ratio(lock, curator, ({ handOvers }) => median(handOvers))
  return [atMost(`2 processes: the wake-up time of \`lock\` ≤ 1 × Curator's`, latencyRatio, 1)]
}

/**
 * Counts the watch notifications that ZooKeeper sends while many queued waiters acquire a lock in turn. A
 * fair lock creates one znode per caller, so a single process can simulate many waiting processes.
 */
async function measureQueue(contender: Contender): Promise<Findings> {
  await using server = await startZookeeper()
  await using holder = new Worker()
  await using waiter = new Worker(['--expose-gc'])
  const statsReader = new ZooKeeperStatsReader(server.port)
  const { url } = server
  await holder.call('held', 'hold', { contender, url, names: [LOCK_NAME] })
  await waiter.call('waiters', 'wait', { contender, url, names: [LOCK_NAME], count: WAITER_COUNT })
  const statsBefore = await statsReader.read()
  const pendingRelease = holder.call('held', 'releaseAll')
  const { ms } = (await waiter.call('waiters', 'drain')) as { readonly ms: number }
  await pendingRelease
  const statsAfter = await statsReader.read()
  const wakeUps = statsAfter.wakeUps - statsBefore.wakeUps
  const requestsPerGrant = (statsAfter.requests - statsBefore.requests) / WAITER_COUNT
  const heading = `${formatNumber(WAITER_COUNT)} waiters in one queue, from the first release until all are served`
  const columns = ['wake-ups', 'max per release', 'requests per grant', 'ms']
  const cells = [
    formatNumber(wakeUps),
    formatNumber(statsAfter.maxWakeUps),
    formatNumber(requestsPerGrant, 1),
    formatNumber(ms),
  ]
  return {
    aims: [],
    tables: [{ title: heading, columns, rows: [[labelOf(contender), ...cells]] }],
    charts: [],
    raw: { before: statsBefore, after: statsAfter, ms },
  }
}

async function measureLocks(bench: BenchContext): Promise<Findings> {
  await using server = await startZookeeper()
  await using workers = new Workers(2)
  await using curator = await startCurator(server.port, 2)
  const environment = { url: server.url, port: server.port, workers, curator }
  const [uncontendedSeries, contendedSeries] = [
    await measureContenders(bench, environment, 1),
    await measureContenders(bench, environment, 2),
  ]
  const tables = [buildUncontendedTable(uncontendedSeries), buildHandOverTable(contendedSeries)]
  return {
    aims: evaluateCuratorAims(contendedSeries),
    tables,
    charts: [],
    raw: [uncontendedSeries, contendedSeries],
  }
}

export const zookeeper: Case = {
  name: 'zookeeper',
  title: 'ZooKeeper',
  description:
    "Compares Holdfast's locks with Apache Curator's on one ZooKeeper server with default durability. The server counts requests and notifications. Wake-up times are measured as on Redis, with one lock.",
  async run(bench): Promise<Findings> {
    await ensureZookeeper()
    const partialFindings = [await measureLocks(bench)]
    const fairLock = onZooKeeper.find(({ setting }) => setting === 'fair')
    if (fairLock !== undefined && bench.isSelected(fairLock))
      partialFindings.push(await measureQueue(fairLock))
    return mergeFindings(partialFindings)
  },
}
