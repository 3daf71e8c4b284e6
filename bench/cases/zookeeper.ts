/**
 * Measures requests, hand-over latency and wake-ups of locks on ZooKeeper, and compares them with Curator.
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
import { atMost, check } from '../support/aims.js'
import type { Participants } from '../support/contention.js'
import { CURATOR, startCurator } from '../support/curator.js'
import type { ContentionResult } from '../support/timeline.js'
import { Worker, Workers } from '../support/processes.js'
import { median, quantile } from '../support/statistics.js'
import { takeTurns } from '../support/turns.js'
import { ZooKeeperStatsReader } from '../support/zookeeper-stats.js'

const HOLD_MS = 50
const SLICES_PER_ROUND = 4
const WAITERS = 1_000
const NAME = 'waited'

type Series = Measured<ContentionResult>

/** The server's address and the processes that use it. */
interface Environment {
  readonly url: string
  readonly port: number
  readonly workers: Participants
  readonly curator: Participants
}

/** Measures an uncontended lock with one process, or hand-overs with two. */
function measure(bench: BenchContext, { url, port, workers, curator }: Environment, processes: 1 | 2) {
  const counter = new ZooKeeperStatsReader(port)
  const isUncontended = processes === 1
  const options = {
    ...{
      url,
      processes,
      holdMs: isUncontended ? 0 : HOLD_MS,
      sliceMs: bench.sliceMs * (isUncontended ? 1 : SLICES_PER_ROUND),
    },
    commands: async () => (await counter.read()).requests,
  }
  const contenders = [...onZooKeeper, CURATOR]
    .filter(({ holders }) => isUncontended || holders === undefined)
    .filter(bench.isSelected)
  const showProgress = (what: string): void => bench.showProgress(`${processes} processes, ${what}`)
  return interleave(contenders, { rounds: bench.rounds, showProgress }, (contender) =>
    takeTurns(contender === CURATOR ? curator : workers, contender, options),
  )
}

function requestsCell({ rounds }: Series): string {
  return formatNumber(median(rounds.map(({ executed }) => executed)), 1)
}

function freeTable(all: readonly Series[]): Table {
  const rows = all.map((series): Table['rows'][number] => [
    labelOf(series.contender),
    requestsCell(series),
    formatNumber(median(series.rounds.map(({ granted }) => granted))),
  ])
  return { title: 'No contention, one caller', columns: ['requests per pair', 'pairs/s'], rows }
}

function handOverTable(all: readonly Series[]): Table {
  const rows = all.map((series): Table['rows'][number] => {
    const latencies = series.rounds.flatMap(({ handOvers }) => handOvers)
    const parts = [0.5, 0.99, 1].map((part) => formatNumber(quantile(latencies, part), 1))
    return [labelOf(series.contender), requestsCell(series), ...parts, formatNumber(latencies.length)]
  })
  const heading = `2 processes, holds of ${HOLD_MS} ms: hand-over latency`
  return {
    title: heading,
    columns: ['requests per grant', 'p50 ms', 'p99 ms', 'longest ms', 'hand-overs'],
    rows,
  }
}

function curatorAims(all: readonly Series[]): readonly AimResult[] {
  const [lock, curator] = ['lock', CURATOR.name].map((name) =>
    all.find(({ contender }) => contender.name === name),
  )
  if (lock === undefined || curator === undefined) return []
  const found = ratio(lock, curator, ({ handOvers }) => median(handOvers))
  return [atMost(`2 processes: a hand-over of \`lock\` ≤ 1 × Curator's`, found, 1)]
}

/**
 * Measures the wake-ups of a long queue. Each caller of a fair lock has its own queue node, like a process.
 */
async function measureQueue(contender: Contender): Promise<Findings> {
  await using server = await startZookeeper()
  await using holder = new Worker()
  await using waiter = new Worker(['--expose-gc'])
  const counter = new ZooKeeperStatsReader(server.port)
  const { url } = server
  await holder.call('held', 'hold', { contender, url, names: [NAME] })
  await waiter.call('waiters', 'wait', { contender, url, names: [NAME], count: WAITERS })
  const before = await counter.read()
  const freed = holder.call('held', 'releaseAll')
  const { ms } = (await waiter.call('waiters', 'drain')) as { readonly ms: number }
  await freed
  const after = await counter.read()
  const wakeUps = after.wakeUps - before.wakeUps
  const requestsPerGrant = (after.requests - before.requests) / WAITERS
  const heading = `${formatNumber(WAITERS)} waiters in one queue, from the first release until all are served`
  const columns = ['wake-ups', 'max per release', 'requests per grant', 'ms']
  const cells = [
    formatNumber(wakeUps),
    formatNumber(after.maxWakeUps),
    formatNumber(requestsPerGrant, 1),
    formatNumber(ms),
  ]
  return {
    aims: [
      check(
        `${formatNumber(WAITERS)} waiters of a \`fairLock\`: each release wakes one`,
        `${formatNumber(wakeUps)} wake-ups, at most ${formatNumber(after.maxWakeUps)} at once`,
        wakeUps === WAITERS && after.maxWakeUps === 1,
      ),
    ],
    tables: [{ title: heading, columns, rows: [[labelOf(contender), ...cells]] }],
    charts: [],
    raw: { before, after, ms },
  }
}

async function measureLocks(bench: BenchContext): Promise<Findings> {
  await using server = await startZookeeper()
  await using workers = new Workers(2)
  await using curator = await startCurator(server.port, 2)
  const environment = { url: server.url, port: server.port, workers, curator }
  const [free, contended] = [await measure(bench, environment, 1), await measure(bench, environment, 2)]
  const tables = [freeTable(free), handOverTable(contended)]
  return { aims: curatorAims(contended), tables, charts: [], raw: [free, contended] }
}

export const zookeeper: Case = {
  name: 'zookeeper',
  title: 'ZooKeeper',
  description:
    "Compares Holdfast's locks with Apache Curator's on one ZooKeeper server with default durability. The server counts requests and notifications. Hand-overs are measured as on Redis, with one lock.",
  async run(bench): Promise<Findings> {
    await ensureZookeeper()
    const found = [await measureLocks(bench)]
    const fair = onZooKeeper.find(({ setting }) => setting === 'fair')
    if (fair !== undefined && bench.isSelected(fair)) found.push(await measureQueue(fair))
    return mergeFindings(found)
  },
}
