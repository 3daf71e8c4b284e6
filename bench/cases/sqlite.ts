/** Compares locks in a SQLite file with proper-lockfile and flock. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Contender } from '../contenders/index.mjs'
import { atLeast, atMost } from '../support/aims.js'
import { formatNumber, interleave, labelOf, mergeFindings, ratio } from '../support/case.js'
import type { BenchContext, Case, Findings, Measured } from '../support/case.js'
import type { NodeBinary } from '../support/nodes.js'
import { Worker } from '../support/processes.js'
import { median, quantile } from '../support/statistics.js'
import { analyzeRound, verifyExclusion, verifyWaiting, type Timeline } from '../support/timeline.js'
import { verify } from '../support/verify.mjs'

const JOB = 'lock-file'
const MIN_RATE_RATIO = 3
/** Each kill costs proper-lockfile 10 s, so it gets only one per round. */
const KILLS_PER_ROUND = 4
const HOLD_MS = 20
/** V8 needs about 15,000 pairs to optimise Holdfast's code. */
const WARM_UP_ROUNDS = 10
/** The time between two attempts is the retry delay plus the attempt itself, which may take this long. */
const MAX_ATTEMPT_MS = 2

const PEER: Contender = { name: 'proper-lockfile', kind: 'peer', file: JOB, client: 'fs', setting: 'default' }
const LEAN_PEER: Contender = { ...PEER, setting: 'realpath: false' }
/** `lockSync` cannot wait for a lock, so the aim does not apply to it. */
const SYNC_PEER: Contender = { ...PEER, setting: 'lockSync, realpath: false' }
const WAITING_PEERS = [1, 5].map((retryMs): Contender => ({ ...LEAN_PEER, retryMs }))
const SLOW_WAITING_PEER: Contender = { ...LEAN_PEER, retryMs: 5 }
const FLOCK: Contender = { ...PEER, name: 'flock' }

const now = (): number => Number(process.hrtime.bigint()) / 1e6

type Pair = readonly [Worker, Worker]

function callBoth(workers: Pair, name: string, input?: unknown): Promise<unknown[]> {
  return Promise.all(workers.map((worker) => worker.call(JOB, name, input)))
}

/**
 * Two processes for each contender. All contenders use one folder, because the cost of proper-lockfile's `mkdir`
 * can differ severalfold between the folders of a disk.
 */
class ProcessPairs implements AsyncDisposable {
  readonly folder = mkdtempSync(join(tmpdir(), 'holdfast-bench-'))
  readonly #node: NodeBinary
  readonly #pairs = new Map<Contender, Pair>()

  constructor(node: NodeBinary) {
    this.#node = node
  }

  /** Returns a contender's processes. On first use, starts them and verifies that they exclude each other. */
  async of(contender: Contender): Promise<Pair> {
    const existing = this.#pairs.get(contender)
    if (existing !== undefined) return existing
    const workers = [new Worker([], this.#node.path), new Worker([], this.#node.path)] as const
    this.#pairs.set(contender, workers)
    for (const worker of workers) await worker.call(JOB, 'open', { contender, folder: this.folder })
    for (const [holder, other] of [[0, 1] as const, [1, 0] as const]) {
      await workers[holder].call(JOB, 'pairs', { ms: 50 })
      verify((await workers[holder].call(JOB, 'tryHold')) === true, 'a released lock is not free')
      verify((await workers[other].call(JOB, 'tryHold')) === false, 'two processes hold the lock')
      await workers[holder].call(JOB, 'release')
    }
    return workers
  }

  /** Starts a further process that holds the contender's lock. The caller must end it. */
  async startHolder(contender: Contender): Promise<Worker> {
    const holder = new Worker([], this.#node.path)
    await holder.call(JOB, 'open', { contender, folder: this.folder })
    verify((await holder.call(JOB, 'tryHold')) === true, 'a released lock is not free')
    return holder
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#pairs.values()].flat().map((worker) => worker[Symbol.asyncDispose]()))
    rmSync(this.folder, { recursive: true })
  }
}

interface Setup {
  readonly bench: BenchContext
  readonly pairs: ProcessPairs
  readonly ours: Contender
  /** The Node.js version, for titles. */
  readonly title: string
}

/** Measures Holdfast and the selected peers. Returns Holdfast's series first. */
async function measure<Result>(
  { bench, pairs, ours }: Setup,
  peers: readonly Contender[],
  run: (workers: Pair, contender: Contender) => Promise<Result>,
): Promise<readonly [Measured<Result>, ...Measured<Result>[]]> {
  const contenders = [ours, ...peers.filter(bench.isSelected)]
  const [first, ...rest] = await interleave(contenders, bench, async (each) =>
    run(await pairs.of(each), each),
  )
  if (first === undefined) throw new Error('Holdfast was not measured')
  return [first, ...rest]
}

async function measureFreeLocks(setup: Setup): Promise<Findings> {
  const floor: Contender = { ...setup.ours, name: 'bare statements', kind: 'baseline' }
  const optionOff: Contender = { ...setup.ours, name: 'Lock, releaseOnExit: false', setting: 'off' }
  const contenders = [optionOff, floor, PEER, LEAN_PEER, SYNC_PEER]
  const run = async ([worker]: Pair) => Number(await worker.call(JOB, 'pairs', { ms: setup.bench.sliceMs }))
  const warmUp = await measure(
    { ...setup, bench: { ...setup.bench, rounds: WARM_UP_ROUNDS } },
    contenders,
    run,
  )
  const all = await measure(setup, contenders, run)
  const [ours, ...peers] = all
  const aims = peers
    .filter(({ contender }) => contender === LEAN_PEER)
    .map((peer) => {
      const aim = `${setup.title}: free locks ≥ ${MIN_RATE_RATIO} × ${labelOf(peer.contender)}`
      return atLeast(aim, ratio(ours, peer, Number), MIN_RATE_RATIO)
    })
  const rows = all.map(({ contender, rounds }, i) => {
    const rates = [median(rounds), warmUp[i]?.rounds[0] ?? NaN]
    return [labelOf(contender), ...rates.map((rate) => formatNumber(rate))] as const
  })
  const columns = ['pairs per second', 'before the warm-up']
  const table = { title: `${setup.title}: a free lock, one caller`, columns, rows }
  return { aims, tables: [table], charts: [], raw: all }
}

async function takeTurns(workers: Pair, sliceMs: number): Promise<readonly number[]> {
  const from = now()
  const to = from + sliceMs
  const timelines = (await callBoth(workers, 'takeTurns', { endAt: to, holdMs: HOLD_MS })) as Timeline[]
  const options = { processes: 2, callers: 1, locks: 1, sliceMs, holdMs: HOLD_MS, pauseMs: HOLD_MS / 2 }
  const result = analyzeRound(timelines, { ...options, from, to, commands: 0, micros: 0 })
  verifyExclusion(result)
  verifyWaiting(result, sliceMs)
  return result.handOvers
}

async function measureHandOvers(setup: Setup): Promise<Findings> {
  const all = await measure(setup, WAITING_PEERS, (workers) => takeTurns(workers, setup.bench.sliceMs))
  const [oursMs = NaN, ...peersMs] = all.map(({ rounds }) => median(rounds.flat()))
  const aim = `${setup.title}: wake-up p50 ≤ 1 × proper-lockfile's best setting`
  const rows = all.map(({ contender, rounds }) => {
    const cells = [0.5, 0.99].map((fraction) => formatNumber(quantile(rounds.flat(), fraction), 2))
    return [labelOf(contender), ...cells, formatNumber(rounds.flat().length)] as const
  })
  const title = `${setup.title}: wake-up time between two processes`
  return {
    aims: peersMs.length > 0 ? [atMost(aim, oursMs / Math.min(...peersMs), 1)] : [],
    tables: [{ title, columns: ['p50 ms', 'p99 ms', 'wake-ups'], rows }],
    charts: [],
    raw: all,
  }
}

/** Returns a waiter's CPU use in percent of a core, and verifies a peer's retry delay. */
async function waitIdly(workers: Pair, { retryMs }: Contender, sliceMs: number): Promise<number> {
  verify((await workers[0].call(JOB, 'tryHold')) === true, 'a released lock is not free')
  const { cpuPercent, attemptGaps } = (await workers[1].call(JOB, 'idle', {
    settleMs: sliceMs,
    ms: 8 * sliceMs,
  })) as {
    cpuPercent: number
    attemptGaps: number[]
  }
  await callBoth(workers, 'release')
  const gapMs = median(attemptGaps)
  verify(
    retryMs === undefined || (gapMs > retryMs / 2 && gapMs < retryMs + MAX_ATTEMPT_MS),
    `the waiter retried every ${formatNumber(gapMs, 1)} ms`,
  )
  return cpuPercent
}

async function measureIdleWaiters(setup: Setup): Promise<Findings> {
  // One long round includes the waiter's rarer polls, which several short rounds would miss.
  const bench = { ...setup.bench, rounds: 1 }
  const all = await measure({ ...setup, bench }, WAITING_PEERS, (workers, contender) =>
    waitIdly(workers, contender, bench.sliceMs),
  )
  const rows = all.map(
    ({ contender, rounds }) => [labelOf(contender), formatNumber(median(rounds), 2)] as const,
  )
  return {
    aims: [],
    tables: [{ title: `${setup.title}: an idle waiter`, columns: ['% of a core'], rows }],
    charts: [],
    raw: all,
  }
}

/** Kills a holder once its waiter has settled, and returns the time until `acquiring` reports the grant. */
async function timeKill(kill: () => unknown, acquiring: Promise<unknown>): Promise<number> {
  // Vary the wait, so that kills do not keep step with a waiter's checks.
  await sleep(200 + Math.random() * 100)
  const killedAt = now()
  await kill()
  const acquiredAt = Number(await acquiring)
  verify(acquiredAt > killedAt, 'the waiter did not wait for the holder')
  return acquiredAt - killedAt
}

async function killHolder({ pairs }: Setup, contender: Contender): Promise<number> {
  if (contender === FLOCK) {
    const file = join(pairs.folder, 'flock')
    const holder = spawn('flock', ['--no-fork', file, 'sh', '-c', 'echo; exec cat'])
    await once(holder.stdout, 'data')
    const waiter = spawn('flock', ['--no-fork', file, 'echo'])
    const [acquiring, exit] = [once(waiter.stdout, 'data').then(now), once(waiter, 'exit')]
    return timeKill(() => holder.kill('SIGKILL'), acquiring).finally(() => exit)
  }
  const [waiter] = await pairs.of(contender)
  const holder = await pairs.startHolder(contender)
  return timeKill(() => holder[Symbol.asyncDispose](), waiter.call(JOB, 'acquireOnce'))
}

async function measureKills(setup: Setup): Promise<Findings> {
  const { bench, ours, title } = setup
  const contenders = [ours, ...[FLOCK, SLOW_WAITING_PEER].filter(bench.isSelected)]
  const all = await interleave(contenders, bench, async (contender) => {
    const times: number[] = []
    while (times.length < (contender === SLOW_WAITING_PEER ? 1 : KILLS_PER_ROUND))
      times.push(await killHolder(setup, contender))
    return times
  })
  const rows = all.map(({ contender, rounds }) => {
    const times = rounds.flat()
    const cells = [median(times), Math.max(...times)].map((ms) => formatNumber(ms, 1))
    return [labelOf(contender), ...cells, formatNumber(times.length)] as const
  })
  return {
    aims: [],
    tables: [
      { title: `${title}: from SIGKILL to the next holder`, columns: ['p50 ms', 'max ms', 'kills'], rows },
    ],
    charts: [],
    raw: all,
  }
}

function holdfastOn({ path }: NodeBinary): Contender {
  const args = ['--no-warnings', '-p', "process.getBuiltinModule('node:sqlite') !== undefined"]
  const client = execFileSync(path, args, { encoding: 'utf8' }).includes('true') ? 'node:sqlite' : 'libsql'
  return { name: 'Lock', kind: 'ours', file: JOB, client, setting: 'default' }
}

export const sqlite: Case = {
  name: 'sqlite',
  title: 'A SQLite file, beside proper-lockfile',
  description:
    'Both libraries keep their files in the temporary folder (`TMPDIR`), whose file system largely determines the rate of proper-lockfile. The bare statements are one upsert and one update on the same library, in WAL mode with `synchronous=NORMAL`. For the wake-up time, two processes take turns with holds of 20 to 30 ms. The latency runs from the start of a release until the waiter holds the lock. `lockSync` is shown without an aim, because it cannot wait for a lock. In the last part, a holder is killed while another process waits. The time of flock includes starting `echo`.',
  async run(bench): Promise<Findings> {
    const parts: Findings[] = []
    for (const node of bench.nodes) {
      await using pairs = new ProcessPairs(node)
      const setup = { bench, pairs, ours: holdfastOn(node), title: `Node ${node.version}` }
      for (const part of [measureFreeLocks, measureHandOvers, measureIdleWaiters, measureKills])
        parts.push(await part(setup))
    }
    return mergeFindings(parts)
  },
}
