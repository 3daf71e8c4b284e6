/** Measures many waiters in one process, on one lock or each on its own. */
import { LOCK, type Contender } from '../contenders/index.mjs'
import { digits, type Bench, type Case, type Claim, type Point } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { estimate, median, ratios } from '../support/statistics.js'

const COUNTS = [1_000, 5_000, 10_000]
const MOST_ROUNDS = 3
const TIMES_LINEAR = 1.5

interface Drain {
  readonly bytes: number
  readonly commands: number
  readonly ms: number
  readonly sent: number
}

interface Series {
  readonly what: string
  readonly count: number
  readonly rounds: readonly Drain[]
}

async function drain({ server }: Bench, contender: Contender, spread: Spread): Promise<Drain> {
  await using holder = new Worker()
  await using waiter = new Worker(['--expose-gc'])
  const { url } = server
  const names = Array.from({ length: spread.locks }, (_, i) => `waited:${i}`)
  await holder.call('held', 'hold', { contender, url, names })
  const waiting = await waiter.call('waiters', 'wait', { contender, url, names, count: spread.count })
  const freed = holder.call('held', 'releaseAll')
  const drained = await waiter.call('waiters', 'drain')
  await freed
  await server.send('FLUSHALL')
  return { ...(waiting as Pick<Drain, 'bytes' | 'commands'>), ...(drained as Pick<Drain, 'ms' | 'sent'>) }
}

interface Spread {
  readonly count: number
  readonly locks: number
}

function middle({ rounds }: Series, of: keyof Drain): number {
  return median(rounds.map((round) => round[of]))
}

/** The aim is linear scaling: the time per waiter may grow only slightly with the number of waiters. */
function claim(what: string, all: readonly Series[]): Claim {
  const [first, last] = [all[0], all.at(-1)]
  const each = (series: Series | undefined): number[] =>
    series?.rounds.map(({ ms }) => ms / series.count) ?? []
  const aim = `${what}: time per grant with ${digits(COUNTS.at(-1) ?? 0)} waiters ≤ ${TIMES_LINEAR} × with ${digits(COUNTS[0] ?? 0)}`
  return atMost(aim, estimate(ratios(each(last), each(first))), TIMES_LINEAR)
}

export const waiters: Case = {
  name: 'waiters',
  title: 'Many waiters',
  about:
    'Callers in one process wait for locks that another process holds: all for one lock, or each for its own. Then the locks are released, and each waiter acquires and releases once.',
  async run(bench): Promise<Findings> {
    if (!bench.wanted(LOCK)) return { claims: [], tables: [], charts: [], raw: [] }
    const series: Series[] = []
    for (const what of ['one lock', 'a lock each'])
      for (const count of COUNTS) {
        const rounds: Drain[] = []
        for (let round = 0; round < Math.min(bench.rounds, MOST_ROUNDS); round++) {
          bench.tell(`${what}, ${count}, round ${round + 1}`)
          rounds.push(await drain(bench, LOCK, { count, locks: what === 'one lock' ? 1 : count }))
        }
        series.push({ what, count, rounds })
      }
    const rows = series.map((one): readonly [string, ...string[]] => [
      `${digits(one.count)}, ${one.what}`,
      digits(middle(one, 'bytes')),
      digits(middle(one, 'commands')),
      digits(middle(one, 'ms')),
      digits(middle(one, 'sent'), 2),
    ])
    const columns = ['heap, bytes each', 'commands/s while waiting', 'all served, ms', 'commands per grant']
    const points = series.map((one): Point => {
      return { name: one.what, kind: 'ours', x: one.count, value: middle(one, 'ms') }
    })
    const chart = {
      file: 'waiters',
      title: 'Time to serve all waiters',
      value: 'ms',
      across: 'waiters',
    }
    return {
      claims: ['one lock', 'a lock each'].map((what) =>
        claim(
          what,
          series.filter((one) => one.what === what),
        ),
      ),
      tables: [{ title: 'Waiters of one process', columns, rows }],
      charts: [{ ...chart, points }],
      raw: series,
    }
  },
}
