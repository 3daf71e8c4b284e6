/** Measures the client's cost of renewing many held locks. */
import { LOCK, REDIS_SEMAPHORE, withPipelining } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { holdLocks, measureRenewals, verifyHeld, type RenewalCost } from '../support/holding.ts'
import { median } from '../support/statistics.ts'
import { tabulate, type Table } from '../support/table.ts'

const LOCK_COUNT = 10_000
const MAX_ROUNDS = 3

async function measure(bench: BenchContext): Promise<Table> {
  const { server } = bench
  const rounds = Math.min(bench.rounds, MAX_ROUNDS)
  const all = await interleave(
    [LOCK, ...withPipelining(REDIS_SEMAPHORE)],
    { ...bench, rounds },
    async (contender) => {
      await server.send('FLUSHALL')
      await using holder = await holdLocks(contender, server.url, { count: LOCK_COUNT })
      const cost = await measureRenewals(holder)
      await verifyHeld([server], LOCK_COUNT)
      return cost
    },
  )
  const medianOf = (costs: readonly RenewalCost[], field: keyof RenewalCost) =>
    median(costs.map((cost) => cost[field]))
  return tabulate(all, [
    { name: 'commands/s', decimals: 0, better: 'lower', of: (costs) => medianOf(costs, 'commands') },
    { name: 'client CPU, %', decimals: 1, better: 'lower', of: (costs) => 100 * medianOf(costs, 'cpu') },
    {
      name: 'event loop delay, p99 ms',
      decimals: 1,
      better: 'lower',
      of: (costs) => medianOf(costs, 'delayMs'),
    },
  ])
}

export const held: Case = {
  name: 'held',
  title: 'Many held locks',
  description: 'One process holds locks on Redis with a TTL of 3 s, and renews each every second.',
  workloads: [{ title: '10,000 locks', measure }],
}
