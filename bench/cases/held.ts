/** Measures the client's cost of renewing many held locks. */
import { LOCK, onRedis, type Contender } from '../contenders/index.mjs'
import {
  formatNumber,
  interleave,
  ratio,
  labelOf,
  type BenchContext,
  type Case,
  type AimResult,
} from '../support/case.js'
import type { Findings, Measured } from '../support/case.js'
import { atLeast } from '../support/aims.js'
import { Worker } from '../support/processes.js'
import { best, withPipelining } from '../support/settings.js'
import { median } from '../support/statistics.js'

const LOCK_COUNT = 10_000
const TTL_MS = 3_000
const PHASE_DURATION_MS = 3_000
const SAMPLE_INTERVAL_MS = 100
/**
 * The performance target: Holdfast's renewals should be this many times cheaper than a competing library's.
 *
 * For CPU time, the target is out of reach. Writing the lock names and owner IDs to a socket already costs
 * about 1/25 of the competitor's CPU time, which limits the ratio to about 25.
 */
const MIN_PEER_COST_RATIO = 50
const MAX_ROUNDS = 3

// Returns the smallest remaining TTL of the locks. A missing key counts as 0.
const MIN_TTL_SCRIPT = `
local shortest = 1e9
for i = 0, ARGV[2] - 1 do
  shortest = math.min(shortest, math.max(0, redis.call('pttl', ARGV[1] .. i)))
end
return shortest`

interface RenewalCost {
  readonly commands: number
  readonly cpu: number
  readonly delayMs: number
  /** The smallest remaining TTL of any lock, as a fraction of the full TTL. */
  readonly minTtlFraction: number
  /** The number of locks that were lost. */
  readonly lost: number
}

type Series = Measured<RenewalCost>

async function sampleMinTtlFraction({ server }: BenchContext, prefix: string): Promise<number> {
  return Number(await server.send('EVAL', MIN_TTL_SCRIPT, 0, prefix, LOCK_COUNT)) / TTL_MS
}

async function measureRenewals(bench: BenchContext, contender: Contender): Promise<RenewalCost> {
  // Disable warnings in the worker process, which would otherwise print one for every lost lease.
  await using worker = new Worker(['--no-warnings'])
  const names = Array.from({ length: LOCK_COUNT }, (_, i) => `held:${i}`)
  await worker.call('held', 'hold', { contender, url: bench.server.url, ttlMs: TTL_MS, names })
  const renewalCostPromise = worker.call('held', 'measureRenewals', { ms: PHASE_DURATION_MS }) as Promise<
    Omit<RenewalCost, 'minTtlFraction' | 'lost'>
  >
  const ttlFractionSamples: number[] = []
  const endAt = performance.now() + 3 * PHASE_DURATION_MS
  while (performance.now() < endAt) {
    ttlFractionSamples.push(
      await sampleMinTtlFraction(bench, contender.file === 'redis-semaphore' ? 'mutex:held:' : 'held:'),
    )
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_INTERVAL_MS))
  }
  const renewalCost = await renewalCostPromise
  const lostLockCount = (await worker.call('held', 'releaseAll')) as number
  await bench.server.send('FLUSHALL')
  return { ...renewalCost, minTtlFraction: Math.min(...ttlFractionSamples), lost: lostLockCount }
}

function evaluateAims(allSeries: readonly Series[]): readonly AimResult[] {
  const lockSeries = allSeries.find(({ contender }) => contender === LOCK)
  if (lockSeries === undefined) return []
  const peers = allSeries.filter((series) => series !== lockSeries)
  return (['commands', 'cpu'] as const).flatMap((field) => {
    const name = field === 'cpu' ? 'CPU time' : 'commands'
    const getCost = (cost: RenewalCost): number => cost[field]
    const peer = best(peers, { name, of: getCost, lowerIsBetter: true })
    if (peer === undefined) return []
    const aimLabel = `${labelOf(peer.contender)} needs ≥ ${MIN_PEER_COST_RATIO} × the ${name} of Lock`
    return atLeast(aimLabel, ratio(peer, lockSeries, getCost), MIN_PEER_COST_RATIO, 1)
  })
}

export const held: Case = {
  name: 'held',
  title: 'Many held locks',
  description: `One process holds ${formatNumber(LOCK_COUNT)} locks with a TTL of ${TTL_MS / 1_000} s and renews each after a third of the TTL. The peer sends one command per renewal. The TTLs are sampled on the server every ${SAMPLE_INTERVAL_MS} ms, for ${(3 * PHASE_DURATION_MS) / 1_000} s per round.`,
  async run(bench): Promise<Findings> {
    const peers = onRedis.filter(({ file }) => file === 'redis-semaphore').flatMap(withPipelining)
    const contenders = [LOCK, ...peers].filter(bench.isSelected)
    const rounds = Math.min(bench.rounds, MAX_ROUNDS)
    const allSeries = await interleave(contenders, { ...bench, rounds }, (contender) =>
      measureRenewals(bench, contender),
    )
    const medianOf = ({ rounds }: Series, field: keyof RenewalCost): number =>
      median(rounds.map((round) => round[field]))
    const rows = allSeries.map((series): readonly [string, ...string[]] => [
      labelOf(series.contender),
      formatNumber(medianOf(series, 'commands')),
      formatNumber(medianOf(series, 'cpu') * 100, 1),
      formatNumber(medianOf(series, 'delayMs'), 1),
      formatNumber(Math.min(...series.rounds.map(({ minTtlFraction }) => minTtlFraction)), 2),
      formatNumber(Math.max(...series.rounds.map(({ lost }) => lost))),
    ])
    const columns = [
      'commands/s',
      'client CPU, %',
      'event loop delay, p99 ms',
      'min remaining share of TTL',
      'lost',
    ]
    const tables = [{ title: `${formatNumber(LOCK_COUNT)} held locks, TTL of ${TTL_MS} ms`, columns, rows }]
    return { aims: evaluateAims(allSeries), tables, charts: [], raw: allSeries }
  },
}
