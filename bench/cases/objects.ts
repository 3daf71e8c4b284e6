/** Measures the server's CPU time per grant for each object type, with few and with many callers. */
import { LOCK, PERMITS, type Contender } from '../contenders/index.mjs'
import { type Bench, type Case, digits, type Point } from '../support/case.js'
import type { Claim, Findings } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { contest } from '../support/contest.js'
import { Workers } from '../support/processes.js'
import { becomesTrue, prove } from '../support/proofs.mjs'
import { processorMicros } from '../support/server.js'
import { estimate, median, ratios } from '../support/statistics.js'

const TIMES_FLAT = 1.5
const MOST_ROUNDS = 3
const LATCHES = 200

/** The counts for each dimension. Callers are split between two processes; processes have one caller each. */
const COUNTS = { callers: [10, 100, 1_000], processes: [2, 8] }

interface Sweep {
  readonly contender: Contender
  readonly by: keyof typeof COUNTS
}

function sweep(name: string, by: Sweep['dimension'], rest: Partial<Contender>): Sweep {
  return { contender: { ...LOCK, name, ...rest }, by }
}

// The callers of one process share the commands of a lock or latch, so only more processes raise its cost.
const SWEEPS: readonly Sweep[] = [
  sweep('lock', 'processes', { setting: 'lock' }),
  sweep('latch', 'processes', { setting: 'latch' }),
  sweep('fair lock', 'callers', { setting: 'fair' }),
  sweep('read/write lock, writers', 'callers', { setting: 'write' }),
  sweep('read/write lock, readers', 'callers', { setting: 'read', holders: Infinity }),
  sweep('semaphore', 'callers', { setting: 'semaphore', holders: PERMITS }),
  sweep('permit semaphore', 'callers', { setting: 'permits', holders: PERMITS }),
]

interface Cost {
  /** Server CPU time per grant. */
  readonly micros: number
  readonly grants: number
}

interface Series extends Sweep {
  readonly count: number
  readonly rounds: Cost[]
}

async function cost(
  { server, sliceMs }: Bench,
  workers: Workers,
  { contender, by, count }: Series,
): Promise<Cost> {
  const crowd = by === 'callers' ? { processes: 2, callers: count / 2 } : { processes: count, callers: 1 }
  const times = { sliceMs, holdMs: 0, restMs: 0, warmUpMs: Math.max(count, 100) }
  const found = await contest({ server, participants: workers }, contender, { ...crowd, ...times, locks: 1 })
  return { micros: found.serverMicros, grants: found.granted }
}

let latchRounds = 0

/**
 * Each process waits for the same latches, which are then opened one by one. Each completed wait is a grant.
 */
async function latchCost({ server }: Bench, workers: Workers, { count }: Series): Promise<Cost> {
  const prefix = `bench:latch:${++latchRounds}`
  const names = Array.from({ length: LATCHES }, (_, i) => `${prefix}:${i}`)
  await workers.call(count, 'latch', 'open', { url: server.url })
  await workers.call(1, 'latch', 'set', { names })
  const [before, begun] = [await processorMicros(server), performance.now()]
  await workers.call(count, 'latch', 'wait', { names })
  const channel = `redisson_countdownlatch__channel__{${prefix}:${LATCHES - 1}}`
  const subscribed = await becomesTrue(async () => {
    const [, subscribers] = (await server.send('PUBSUB', 'NUMSUB', channel)) as [string, number]
    return subscribers === count
  })
  prove(subscribed, `${count} processes should subscribe to ${channel}`)
  await workers.call(count, 'latch', 'verifyWaiting')
  await workers.call(1, 'latch', 'countDown', { names })
  await workers.call(count, 'latch', 'finish')
  const grants = count * LATCHES
  const seconds = (performance.now() - begun) / 1_000
  return { micros: ((await processorMicros(server)) - before) / grants, grants: grants / seconds }
}

function claim(all: readonly Series[], { contender, by }: Sweep): Claim {
  const ofObject = all.filter((one) => one.contender === contender)
  const [few = [], many = []] = [ofObject[0], ofObject.at(-1)].map((one) =>
    one?.rounds.map(({ micros }) => micros),
  )
  const counts = `${digits(COUNTS[by].at(-1) ?? 0)} ${by} ≤ ${TIMES_FLAT} × ${digits(COUNTS[by][0] ?? 0)}`
  return atMost(`${contender.name}: ${counts}`, estimate(ratios(many, few)), TIMES_FLAT)
}

async function measure(bench: Bench, sweeps: readonly Sweep[]): Promise<readonly Series[]> {
  await using workers = new Workers(Math.max(...COUNTS.processes))
  const all = sweeps.flatMap((one) => COUNTS[one.by].map((count): Series => ({ ...one, count, rounds: [] })))
  // `runContention` warms up the other objects.
  for (const series of all) if (series.contender.setting === 'latch') await latchCost(bench, workers, series)
  for (let round = 0; round < Math.min(bench.rounds, MOST_ROUNDS); round++)
    for (const series of all) {
      bench.tell(`round ${round + 1}, ${series.contender.name}, ${series.count}`)
      const run = series.contender.setting === 'latch' ? latchCost : measureGrantCost
      series.rounds.push(await run(bench, workers, series))
    }
  return all
}

export const objects: Case = {
  name: 'objects',
  title: 'Server cost by number of callers',
  about:
    "Callers in two processes contend for the same object. The figures compare the server's CPU time per grant with many callers and with few. The callers of one process share the commands of a lock or latch, so for those the number of processes grows instead, with one caller each.",
  async run(bench): Promise<Findings> {
    const sweeps = SWEEPS.filter(({ contender }) => bench.wanted(contender))
    const all = await measure(bench, sweeps)
    const middle = ({ rounds }: Series, of: keyof Cost): number => median(rounds.map((cost) => cost[of]))
    const rows = all.map((series): readonly [string, ...string[]] => [
      `${series.contender.name}, ${digits(series.count)} ${series.by}`,
      digits(middle(series, 'micros'), 1),
      digits(middle(series, 'grants')),
    ])
    const points = all.map((series): Point => {
      const name = series.contender.name + (series.by === 'processes' ? ', one per process' : '')
      return { name, kind: 'ours', x: series.count, value: middle(series, 'micros') }
    })
    const title = 'Server CPU time per grant'
    const chart = { file: 'objects', title, value: 'µs', across: 'callers', logarithmic: true, points }
    return {
      claims: sweeps.map((one) => claim(all, one)),
      tables: [{ title, columns: ['server, µs per grant', 'grants/s'], rows }],
      charts: [chart],
      raw: all,
    }
  },
}
