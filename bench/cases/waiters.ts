/**
 * Measures the cost of many waiters in one process. They wait either for one shared lock or for one lock
 * each.
 */
import { LOCK, type Contender } from '../contenders/index.mjs'
import { formatNumber, type BenchContext, type Case, type Point } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { Worker } from '../support/processes.js'
import { median } from '../support/statistics.js'

const WAITER_COUNTS = [1_000, 5_000, 10_000]
const MAX_ROUNDS = 3

interface WaiterCost {
  readonly bytes: number
  readonly commands: number
  readonly ms: number
  readonly sent: number
}

interface Series {
  readonly scenario: string
  readonly count: number
  readonly rounds: readonly WaiterCost[]
}

async function measureWaiters(
  { server }: BenchContext,
  contender: Contender,
  workload: Workload,
): Promise<WaiterCost> {
  await using holder = new Worker()
  await using waiter = new Worker(['--expose-gc'])
  const { url } = server
  const names = Array.from({ length: workload.locks }, (_, i) => `waited:${i}`)
  await holder.call('held', 'hold', { contender, url, names })
  const costWhileWaiting = await waiter.call('waiters', 'wait', {
    contender,
    url,
    names,
    count: workload.count,
  })
  const pendingRelease = holder.call('held', 'releaseAll')
  const costOfAcquiring = await waiter.call('waiters', 'drain')
  await pendingRelease
  await server.send('FLUSHALL')
  return {
    ...(costWhileWaiting as Pick<WaiterCost, 'bytes' | 'commands'>),
    ...(costOfAcquiring as Pick<WaiterCost, 'ms' | 'sent'>),
  }
}

interface Workload {
  readonly count: number
  readonly locks: number
}

function medianOf({ rounds }: Series, field: keyof WaiterCost): number {
  return median(rounds.map((round) => round[field]))
}

export const waiters: Case = {
  name: 'waiters',
  title: 'Many waiters',
  description:
    'Callers in one process wait for locks that another process holds: all for one lock, or each for its own. Then the locks are released, and each waiter acquires and releases once.',
  async run(bench): Promise<Findings> {
    if (!bench.isSelected(LOCK)) return { aims: [], tables: [], charts: [], raw: [] }
    const allSeries: Series[] = []
    for (const scenario of ['one lock', 'a lock each'])
      for (const count of WAITER_COUNTS) {
        const rounds: WaiterCost[] = []
        for (let round = 0; round < Math.min(bench.rounds, MAX_ROUNDS); round++) {
          bench.showProgress(`${scenario}, ${count}, round ${round + 1}`)
          rounds.push(
            await measureWaiters(bench, LOCK, { count, locks: scenario === 'one lock' ? 1 : count }),
          )
        }
        allSeries.push({ scenario, count, rounds })
      }
    const rows = allSeries.map((series): readonly [string, ...string[]] => [
      `${formatNumber(series.count)}, ${series.scenario}`,
      formatNumber(medianOf(series, 'bytes')),
      formatNumber(medianOf(series, 'commands')),
      formatNumber(medianOf(series, 'ms')),
      formatNumber(medianOf(series, 'sent'), 2),
    ])
    const columns = ['heap, bytes each', 'commands/s while waiting', 'all served, ms', 'commands per grant']
    const points = allSeries.map((series): Point => {
      return { name: series.scenario, kind: 'ours', x: series.count, value: medianOf(series, 'ms') }
    })
    const chart = {
      file: 'waiters',
      title: 'Time to serve all waiters',
      value: 'ms',
      xLabel: 'waiters',
    }
    return {
      aims: [],
      tables: [{ title: 'Waiters of one process', columns, rows }],
      charts: [{ ...chart, points }],
      raw: allSeries,
    }
  },
}
