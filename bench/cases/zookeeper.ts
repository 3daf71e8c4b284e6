/**
 * Measures requests, hand-over latency and wake-ups of locks on ZooKeeper, and compares them with Curator.
 */
import { startZookeeper } from '../../test/support/zookeeper/server.js'
import { ensureZookeeper } from '../../tools/servers/zookeeper.mjs'
import { onZooKeeper, type Contender } from '../contenders/index.mjs'
import {
  type Bench,
  type Case,
  type Claim,
  digits,
  interleave,
  ratio,
  title,
  together,
} from '../support/case.js'
import type { Findings, Measured, Table } from '../support/case.js'
import { atMost, check } from '../support/claims.js'
import type { Participants } from '../support/contest.js'
import { CURATOR, startCurator } from '../support/curator.js'
import type { Contest } from '../support/judge.js'
import { Worker, Workers } from '../support/processes.js'
import { median, quantile } from '../support/statistics.js'
import { takeTurns } from '../support/turns.js'
import { WorkCounter } from '../support/zookeeper-work.js'

const HOLD_MS = 50
const SLICES = 4
const WAITERS = 1_000
const NAME = 'waited'

type Series = Measured<Contest>

/** The server's address and the processes that use it. */
interface Place {
  readonly url: string
  readonly port: number
  readonly workers: Participants
  readonly curator: Participants
}

/** Measures an uncontended lock with one process, or hand-overs with two. */
function measure(bench: Bench, { url, port, workers, curator }: Place, processes: 1 | 2) {
  const counter = new WorkCounter(port)
  const alone = processes === 1
  const options = {
    ...{ url, processes, holdMs: alone ? 0 : HOLD_MS, sliceMs: bench.sliceMs * (alone ? 1 : SLICES) },
    commands: async () => (await counter.read()).requests,
  }
  const everybody = [...onZooKeeper, CURATOR]
    .filter(({ holders }) => alone || holders === undefined)
    .filter(bench.wanted)
  const tell = (what: string): void => bench.tell(`${processes} processes, ${what}`)
  return interleave(everybody, { rounds: bench.rounds, tell }, (contender) =>
    takeTurns(contender === CURATOR ? curator : workers, contender, options),
  )
}

function requests({ rounds }: Series): string {
  return digits(median(rounds.map(({ executed }) => executed)), 1)
}

function freeTable(all: readonly Series[]): Table {
  const rows = all.map((series): Table['rows'][number] => [
    title(series.contender),
    requests(series),
    digits(median(series.rounds.map(({ granted }) => granted))),
  ])
  return { title: 'No contention, one caller', columns: ['requests per pair', 'pairs/s'], rows }
}

function handOverTable(all: readonly Series[]): Table {
  const rows = all.map((series): Table['rows'][number] => {
    const latencies = series.rounds.flatMap(({ handOvers }) => handOvers)
    const parts = [0.5, 0.99, 1].map((part) => digits(quantile(latencies, part), 1))
    return [title(series.contender), requests(series), ...parts, digits(latencies.length)]
  })
  const heading = `2 processes, holds of ${HOLD_MS} ms: hand-over latency`
  return {
    title: heading,
    columns: ['requests per grant', 'p50 ms', 'p99 ms', 'longest ms', 'hand-overs'],
    rows,
  }
}

function besideCurator(all: readonly Series[]): readonly Claim[] {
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
async function queue(contender: Contender): Promise<Findings> {
  await using server = await startZookeeper()
  await using holder = new Worker()
  await using waiter = new Worker(['--expose-gc'])
  const counter = new WorkCounter(server.port)
  const { url } = server
  await holder.call('held', 'hold', { contender, url, names: [NAME] })
  await waiter.call('waiters', 'wait', { contender, url, names: [NAME], count: WAITERS })
  const before = await counter.read()
  const freed = holder.call('held', 'releaseAll')
  const { ms } = (await waiter.call('waiters', 'drain')) as { readonly ms: number }
  await freed
  const after = await counter.read()
  const woken = after.woken - before.woken
  const asked = (after.requests - before.requests) / WAITERS
  const heading = `${digits(WAITERS)} waiters in one queue, from the first release until all are served`
  const columns = ['wake-ups', 'max per release', 'requests per grant', 'ms']
  const cells = [digits(woken), digits(after.mostWoken), digits(asked, 1), digits(ms)]
  return {
    claims: [
      check(
        `${digits(WAITERS)} waiters of a \`fairLock\`: each release wakes one`,
        `${digits(woken)} wake-ups, at most ${digits(after.mostWoken)} at once`,
        woken === WAITERS && after.mostWoken === 1,
      ),
    ],
    tables: [{ title: heading, columns, rows: [[title(contender), ...cells]] }],
    charts: [],
    raw: { before, after, ms },
  }
}

async function locks(bench: Bench): Promise<Findings> {
  await using server = await startZookeeper()
  await using workers = new Workers(2)
  await using curator = await startCurator(server.port, 2)
  const place = { url: server.url, port: server.port, workers, curator }
  const [free, contended] = [await measure(bench, place, 1), await measure(bench, place, 2)]
  const tables = [freeTable(free), handOverTable(contended)]
  return { claims: besideCurator(contended), tables, charts: [], raw: [free, contended] }
}

export const zookeeper: Case = {
  name: 'zookeeper',
  title: 'ZooKeeper',
  about:
    "Compares Holdfast's locks with Apache Curator's on one ZooKeeper server with default durability. The server counts requests and notifications. Hand-overs are measured as on Redis, with one lock.",
  async run(bench): Promise<Findings> {
    await ensureZookeeper()
    const found = [await locks(bench)]
    const fair = onZooKeeper.find(({ setting }) => setting === 'fair')
    if (fair !== undefined && bench.wanted(fair)) found.push(await queue(fair))
    return together(found)
  },
}
