/** Workloads that measure the servers' CPU time for acquiring, renewing and waiting. */
import { setTimeout as sleep } from 'node:timers/promises'
import { LOCK } from '../contenders/index.mjs'
import { Worker, Workers } from './processes.js'
import { verify } from './verify.mjs'
import type { Deployment } from './deployment.js'

const HOUR_MS = 3_600_000
/**
 * Locks are renewed every third of their TTL, so this TTL gives one renewal per second. One process cannot
 * renew more than `LONG_TTL_LOCK_COUNT` locks that often, so larger runs use `LONG_TTL_MS`.
 */
const DEFAULT_TTL_MS = 3_000
const LONG_TTL_MS = 9_000
const LONG_TTL_LOCK_COUNT = 50_000
const SAMPLE_INTERVAL_MS = 100
const KEYS_PER_SAMPLE = 10_000

// Returns the smallest remaining TTL of a range of locks. A missing key counts as 0.
const MIN_TTL_SCRIPT = `
local shortest = 1e9
for i = ARGV[1], ARGV[2] - 1 do
  shortest = math.min(shortest, math.max(0, redis.call('pttl', 'loads:' .. i)))
end
return shortest`

function lockNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `loads:${i}`)
}

/** The cost of one acquire/release pair. */
export interface PairCost {
  /** CPU time, summed over all nodes. */
  readonly micros: number
  /** The busiest node's share of the CPU time. */
  readonly busiestShare: number
  /** Commands that all nodes executed, including those inside scripts. */
  readonly commands: number
  /**
   * The number of commands that the clients sent per acquire/release pair. A value below 2 means that calls
   * were batched.
   */
  readonly sent: number
  readonly perSecond: number
}

/** Processes that acquire and release locks as fast as they can. */
export class LoadGenerator implements AsyncDisposable {
  readonly #deployment: Deployment
  readonly #workers: Workers

  private constructor(deployment: Deployment, workers: Workers) {
    this.#deployment = deployment
    this.#workers = workers
  }

  static async open(
    deployment: Deployment,
    { processes = 1, pipelining = false } = {},
  ): Promise<LoadGenerator> {
    const workers = new Workers(processes)
    await workers.call(processes, 'unique-locks', 'open', {
      contender: { ...LOCK, pipelining },
      url: deployment.url,
    })
    return new LoadGenerator(deployment, workers)
  }

  async run({ processes = 1, callers, ms }: LoadOptions): Promise<PairCost> {
    const run = (): Promise<unknown[]> =>
      this.#workers.call(processes, 'unique-locks', 'run', { callers, ms })
    const { result, micros, commands, seconds } = await this.#deployment.observe(run)
    const counts = result as readonly { readonly pairs: number; readonly sent: number }[]
    const pairs = sum(counts.map((workerCounts) => workerCounts.pairs))
    const sentCommandsPerPair = sum(counts.map((workerCounts) => workerCounts.sent)) / pairs
    if (callers === 1)
      verify(
        sentCommandsPerPair >= 2,
        `a single caller should send 2 commands per pair, but sent ${sentCommandsPerPair}`,
      )
    const totalMicros = sum(micros)
    return {
      micros: totalMicros / pairs,
      busiestShare: Math.max(...micros) / totalMicros,
      commands: commands / pairs,
      sent: sentCommandsPerPair,
      perSecond: pairs / seconds,
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#workers[Symbol.asyncDispose]()
  }
}

interface LoadOptions {
  readonly processes?: number
  /** Callers per process. */
  readonly callers: number
  readonly ms: number
}

/** Acquires `count` locks and never releases them. Their TTL is long enough that they need no renewal. */
export async function leaveLocks(deployment: Deployment, count: number): Promise<void> {
  await using holder = new Worker()
  const jobInput = { contender: LOCK, url: deployment.url, ttlMs: HOUR_MS, names: lockNames(count) }
  await holder.call('held', 'hold', jobInput)
  const keyCount = sum(
    await Promise.all(deployment.nodes.map(async (node) => Number(await node.send('DBSIZE')))),
  )
  verify(keyCount >= count, `${count} locks should be held, but the server has ${keyCount} keys`)
}

/** The cost of renewing held locks. */
export interface RenewalCost {
  readonly ttlMs: number
  /** CPU time per renewal, summed over all nodes. */
  readonly micros: number
  /** Commands per second that the holder sent. */
  readonly commands: number
  /** The number of locks that one renewal command covers. */
  readonly batch: number
  /** The smallest remaining TTL of any lock, as a fraction of the full TTL. NaN in a cluster. */
  readonly minTtlFraction: number
  readonly lost: number
}

/** Holds `count` locks and measures the cost of renewing them. */
export async function measureRenewals(deployment: Deployment, { count, ms }: Workload): Promise<RenewalCost> {
  // Disable warnings in the worker process, which would otherwise print one for every lost lease.
  await using holder = new Worker(['--no-warnings'])
  const ttlMs = count > LONG_TTL_LOCK_COUNT ? LONG_TTL_MS : DEFAULT_TTL_MS
  const input = { contender: LOCK, url: deployment.url, ttlMs, names: lockNames(count) }
  await holder.call('held', 'hold', input)
  const clientCost = holder.call('held', 'measureRenewals', { ms }) as Promise<Pick<RenewalCost, 'commands'>>
  const { micros, seconds } = await deployment.observe(() => sleep(ms))
  // Sample the TTLs after the CPU measurement, because sampling also costs server time.
  const minTtlFraction = deployment.isCluster
    ? NaN
    : (await minRemainingTtlMs(deployment, { count, ms: 2 * ms })) / ttlMs
  const { commands } = await clientCost
  const lostLockCount = Number(await holder.call('held', 'releaseAll'))
  const renewalsPerSecond = (count * 1_000) / (ttlMs / 3)
  const cpuMicrosPerRenewal = sum(micros) / seconds / renewalsPerSecond
  return {
    ttlMs,
    micros: cpuMicrosPerRenewal,
    commands,
    batch: renewalsPerSecond / commands,
    minTtlFraction,
    lost: lostLockCount,
  }
}

interface Workload {
  readonly count: number
  readonly ms: number
}

async function minRemainingTtlMs({ nodes: [server] }: Deployment, { count, ms }: Workload): Promise<number> {
  let minTtlMs = Infinity
  const endAt = performance.now() + ms
  while (performance.now() < endAt) {
    for (let firstKeyIndex = 0; firstKeyIndex < count; firstKeyIndex += KEYS_PER_SAMPLE) {
      const batchMinTtlMs = await server?.send(
        'EVAL',
        MIN_TTL_SCRIPT,
        0,
        firstKeyIndex,
        Math.min(count, firstKeyIndex + KEYS_PER_SAMPLE),
      )
      minTtlMs = Math.min(minTtlMs, Number(batchMinTtlMs))
    }
    await sleep(SAMPLE_INTERVAL_MS)
  }
  return minTtlMs
}

/**
 * Measures the server CPU time that one waiter costs each second, in µs. Each waiter waits for a different
 * lock, and those locks are not renewed.
 */
export async function measureWaiters(deployment: Deployment, { count, ms }: Workload): Promise<number> {
  await leaveLocks(deployment, count)
  await deployment.measureIdle(ms / 2)
  await using waiter = new Worker(['--expose-gc'])
  await waiter.call('waiters', 'wait', {
    contender: LOCK,
    url: deployment.url,
    names: lockNames(count),
    count,
  })
  const { micros, seconds } = await deployment.observe(() => sleep(ms))
  return sum(micros) / seconds / count
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
