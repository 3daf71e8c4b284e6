/** Measures the client's cost of renewing many held locks. */
import { LOCK, onRedis, type Contender } from '../contenders/index.mjs'
import { digits, interleave, ratio, title, type Bench, type Case, type Claim } from '../support/case.js'
import type { Findings, Measured } from '../support/case.js'
import { atLeast } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { best, withPipelining } from '../support/settings.js'
import { median } from '../support/statistics.js'

const LOCKS = 10_000
const TTL_MS = 3_000
const WATCHED_MS = 3_000
const LOOK_EVERY_MS = 100
/**
 * The aim for the peer's cost divided by Holdfast's. For CPU time it is out of reach: merely writing the
 * owners and names to a socket takes about 1/25 of the peer's time.
 */
const TIMES_LESS = 50
const LEAST_LEFT = 0.5
const MOST_ROUNDS = 3

// Returns the smallest remaining TTL of the locks. A missing key counts as 0.
const SHORTEST = `
local shortest = 1e9
for i = 0, ARGV[2] - 1 do
  shortest = math.min(shortest, math.max(0, redis.call('pttl', ARGV[1] .. i)))
end
return shortest`

interface Upkeep {
  readonly commands: number
  readonly cpu: number
  readonly delayMs: number
  /** The smallest remaining TTL of any lock, as a fraction of the full TTL. */
  readonly left: number
  /** The number of locks that were lost. */
  readonly lost: number
}

type Series = Measured<Upkeep>

async function shortest({ server }: Bench, prefix: string): Promise<number> {
  return Number(await server.send('EVAL', SHORTEST, 0, prefix, LOCKS)) / TTL_MS
}

async function upkeep(bench: Bench, contender: Contender): Promise<Upkeep> {
  // Each lost lease would print a warning.
  await using worker = new Worker(['--no-warnings'])
  const names = Array.from({ length: LOCKS }, (_, i) => `held:${i}`)
  await worker.call('held', 'hold', { contender, url: bench.server.url, ttlMs: TTL_MS, names })
  const measuring = worker.call('held', 'measureRenewals', { ms: WATCHED_MS }) as Promise<
    Omit<Upkeep, 'minTtlFraction' | 'lost'>
  >
  const looks: number[] = []
  const endAt = performance.now() + 3 * WATCHED_MS
  while (performance.now() < endAt) {
    looks.push(await shortest(bench, contender.file === 'redis-semaphore' ? 'mutex:held:' : 'held:'))
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS))
  }
  const found = await measuring
  const lost = (await worker.call('held', 'releaseAll')) as number
  await bench.server.send('FLUSHALL')
  return { ...found, left: Math.min(...looks), lost }
}

function claims(all: readonly Series[]): readonly Claim[] {
  const ours = all.find(({ contender }) => contender === LOCK)
  if (ours === undefined) return []
  const peers = all.filter((series) => series !== ours)
  const less = (['commands', 'cpu'] as const).flatMap((field) => {
    const name = field === 'cpu' ? 'CPU time' : 'commands'
    const of = (cost: Upkeep): number => cost[field]
    const peer = best(peers, { name, of, lowIsGood: true })
    if (peer === undefined) return []
    const aim = `${title(peer.contender)} needs ≥ ${TIMES_LESS} × the ${name} of Lock`
    return atLeast(aim, ratio(peer, ours, of), TIMES_LESS, 1)
  })
  const left = Math.min(...ours.rounds.map((one) => one.left))
  return [
    ...less,
    atLeast(`every lease has ≥ ${LEAST_LEFT} of its TTL left in every sample`, left, LEAST_LEFT),
  ]
}

export const held: Case = {
  name: 'held',
  title: 'Many held locks',
  about: `One process holds ${digits(LOCKS)} locks with a TTL of ${TTL_MS / 1_000} s and renews each after a third of the TTL. The peer sends one command per renewal. The TTLs are sampled on the server every ${LOOK_EVERY_MS} ms, for ${(3 * WATCHED_MS) / 1_000} s per round.`,
  async run(bench): Promise<Findings> {
    const peers = onRedis.filter(({ file }) => file === 'redis-semaphore').flatMap(withPipelining)
    const contenders = [LOCK, ...peers].filter(bench.wanted)
    const rounds = Math.min(bench.rounds, MOST_ROUNDS)
    const all = await interleave(contenders, { ...bench, rounds }, (contender) => upkeep(bench, contender))
    const middle = ({ rounds }: Series, of: keyof Upkeep): number => median(rounds.map((one) => one[of]))
    const rows = all.map((series): readonly [string, ...string[]] => [
      title(series.contender),
      digits(middle(series, 'commands')),
      digits(middle(series, 'cpu') * 100, 1),
      digits(middle(series, 'delayMs'), 1),
      digits(Math.min(...series.rounds.map(({ left }) => left)), 2),
      digits(Math.max(...series.rounds.map(({ lost }) => lost))),
    ])
    const columns = [
      'commands/s',
      'client CPU, %',
      'event loop delay, p99 ms',
      'min remaining share of TTL',
      'lost',
    ]
    const tables = [{ title: `${digits(LOCKS)} held locks, TTL of ${TTL_MS} ms`, columns, rows }]
    return { claims: claims(all), tables, charts: [], raw: all }
  },
}
