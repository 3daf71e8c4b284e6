/** Compares `permitSemaphore` with the semaphore of redis-semaphore. */
import { LOCK, REDIS_SEMAPHORE, withPipelining, type Contender } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case, type Workload } from '../support/case.ts'
import { runContention } from '../support/contention.ts'
import { measurePairs, type PairsOptions } from '../support/pairs.ts'
import { Workers } from '../support/processes.ts'
import { median } from '../support/statistics.ts'
import { tabulate, type Table } from '../support/table.ts'
import { verify } from '../support/verify.mjs'

const PERMITS = 4
const OURS: Contender = { ...LOCK, name: 'Holdfast permitSemaphore', setting: 'permits', holders: PERMITS }
const PEER: Contender = { ...REDIS_SEMAPHORE, name: "redis-semaphore's Semaphore", holders: PERMITS }

function freePermits(title: string, holders: number, options: PairsOptions): Workload {
  const contenders = [OURS, ...withPipelining(PEER)].map((contender) => ({ ...contender, holders }))
  return { title, measure: (bench) => measurePairs(bench, contenders, options) }
}

async function measureContention(bench: BenchContext): Promise<Table> {
  const options = { processes: 2, callers: 16, locks: 1, sliceMs: bench.sliceMs, holdMs: 5, pauseMs: 0 }
  await using participants = new Workers(options.processes)
  const all = await interleave(
    [OURS, ...withPipelining({ ...PEER, retryMs: 1 })],
    bench,
    async (contender) => {
      const result = await runContention({ server: bench.server, participants }, contender, options)
      verify(
        result.maxHolders === PERMITS,
        `expected a peak of ${PERMITS} simultaneous holders, but found ${result.maxHolders}`,
      )
      return result
    },
  )
  return tabulate(all, [
    {
      name: 'grants/s',
      decimals: 0,
      better: 'higher',
      of: (rounds) => median(rounds.map(({ granted }) => granted)),
    },
    {
      name: 'p99 wait, ms',
      decimals: 1,
      better: 'lower',
      of: (rounds) => median(rounds.map(({ waits }) => waits.p99)),
    },
  ])
}

export const permits: Case = {
  name: 'permits',
  title: 'Permits',
  description: `In the first two tables, a permit is always free. In the last, two processes with 16 callers each share four
permits and hold them for 5 ms. Every grant counts there, even if a caller re-acquires the permit that it just released,
which loses no time but starves the others. Holdfast's scripts cost Redis more than the peer's, because they also keep
Redisson's counter, refuse late duplicates and notify waiters.`,
  workloads: [
    freePermits('a semaphore each', PERMITS, { callers: [1, 64] }),
    freePermits('one semaphore with 100 permits', 100, { callers: [64], sharedName: true }),
    { title: 'contended permits', measure: measureContention },
  ],
}
