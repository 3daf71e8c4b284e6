/** Measures the time from a release in one process to the next acquisition in another. */
import {
  LOCK,
  LOCK_ON_NODE_REDIS,
  NODE_REDISSON,
  REDIS_SEMAPHORE,
  REDLOCK,
  REDLOCK_UNIVERSAL,
  SIMPLE_REDIS_MUTEX,
  type Contender,
} from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case } from '../support/case.ts'
import { runContention } from '../support/contention.ts'
import { Workers } from '../support/processes.ts'
import { tabulate, type Table } from '../support/table.ts'
import { verifyWaiting, wakeUpMetric } from '../support/timeline.ts'

const HOLD_MS = 50
/** Longer rounds and more locks yield more wake-ups. */
const SLICES_PER_ROUND = 2
const LOCKS_PER_PROCESS = 2

const CONTENDERS: readonly Contender[] = [
  LOCK,
  ...[REDIS_SEMAPHORE, REDLOCK, REDLOCK_UNIVERSAL].map((peer) => ({ ...peer, retryMs: 1 })),
  { ...NODE_REDISSON, setting: 'streams' },
  LOCK_ON_NODE_REDIS,
  SIMPLE_REDIS_MUTEX,
]

async function measure(bench: BenchContext, processes: number): Promise<Table> {
  await using participants = new Workers(processes)
  const [locks, sliceMs] = [processes * LOCKS_PER_PROCESS, bench.sliceMs * SLICES_PER_ROUND]
  const options = { processes, callers: 1, locks, sliceMs, holdMs: HOLD_MS, pauseMs: HOLD_MS / 2 }
  const all = await interleave(CONTENDERS, bench, async (contender) => {
    const result = await runContention({ server: bench.server, participants }, contender, options)
    verifyWaiting(result, sliceMs)
    return result
  })
  return tabulate(all, [wakeUpMetric(50, 2), wakeUpMetric(99, 2)])
}

export const handOver: Case = {
  name: 'hand-over',
  title: 'Wake-up time',
  description: `Two processes share four locks on Redis, or four share eight. Each hold lasts ${HOLD_MS} ms, and a caller asks
again about ${HOLD_MS / 2} ms after its release, so it is waiting when the next hold ends. Among four processes, the winner
shares the cores with other waiters that wake up. A waiter that polls every millisecond needs no wake-up, at the cost of up
to 1,000 commands a second.`,
  chart: 'linear',
  workloads: [2, 4].map((processes) => ({
    title: `${processes} processes`,
    measure: (bench) => measure(bench, processes),
  })),
}
