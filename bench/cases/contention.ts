/** Measures many callers in several processes that contend for one lock and release it immediately. */
import {
  LOCK,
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
import { REDISSON, startRedisson } from '../support/redisson.ts'
import { median } from '../support/statistics.ts'
import { tabulate, type Metric, type Table } from '../support/table.ts'
import type { ContentionResult } from '../support/timeline.ts'

const CALLERS_PER_PROCESS = 16
/** The processes share the grants, and their compilers share the cores, so more of them take longer to warm up. */
const JIT_WARM_UP_MS_PER_PROCESS = 3_000

const CONTENDERS: readonly Contender[] = [
  LOCK,
  // This lease differs from the 30 s TTL of a renewed lock, so the key's TTL shows that the option took effect.
  { ...LOCK, name: 'Holdfast lock with a leaseTime', leaseMs: 20_000 },
  { ...REDIS_SEMAPHORE, retryMs: 1 },
  { ...REDLOCK, retryMs: 5 },
  { ...REDLOCK_UNIVERSAL, retryMs: 1 },
  NODE_REDISSON,
  SIMPLE_REDIS_MUTEX,
  REDISSON,
]

function medianOf(getValue: (result: ContentionResult) => number): Metric<ContentionResult>['of'] {
  return (rounds) => median(rounds.map(getValue))
}

async function measure(bench: BenchContext, processes: number): Promise<Table> {
  const { server, sliceMs } = bench
  await using workers = new Workers(processes)
  await using redisson = bench.isSelected(REDISSON) ? await startRedisson(server, processes) : undefined
  const options = { processes, callers: CALLERS_PER_PROCESS, locks: 1, sliceMs, holdMs: 0, pauseMs: 0 }
  const jitWarmUpMs = processes * JIT_WARM_UP_MS_PER_PROCESS
  const all = await interleave(CONTENDERS, bench, (contender) => {
    const participants = contender === REDISSON && redisson !== undefined ? redisson : workers
    return runContention({ server, participants, jitWarmUpMs }, contender, options)
  })
  const { columns, rows } = tabulate(all, [
    {
      name: 'grants/s to another caller',
      decimals: 0,
      better: 'higher',
      of: medianOf((round) => round.toOtherCaller),
    },
    {
      name: 'to another process',
      decimals: 0,
      better: 'higher',
      of: medianOf((round) => round.toOtherProcess),
    },
    { name: 'p50 wait, ms', decimals: 1, better: 'lower', of: medianOf(({ waits }) => waits.p50) },
    { name: 'p99 wait, ms', decimals: 1, better: 'lower', of: medianOf(({ waits }) => waits.p99) },
  ])
  const isStuck = all.map(({ rounds }) => rounds.some(({ stuck }) => stuck > 0))
  return {
    columns,
    rows: rows.map((row, i) =>
      isStuck[i] === true ? { ...row, label: `${row.label}, callers stuck` } : row,
    ),
  }
}

export const contention: Case = {
  name: 'contention',
  title: 'Contention',
  description: `Callers compete for one lock on Redis, and release it at once. Only grants to a different caller count,
because a caller that re-acquires its own lock keeps all others waiting. That is also why polling peers have a low median
wait. Holdfast passes most grants between the callers of one process without a command. "Callers stuck" means that some
were still waiting 1.5 s after a round.

Each peer has the best of these settings: pipelining on or off, and a retry delay of 1, 5, 10 or 20 ms.`,
  chart: 'log',
  workloads: [2, 4].map((processes) => ({
    title: `${processes} processes × ${CALLERS_PER_PROCESS} callers`,
    measure: (bench) => measure(bench, processes),
  })),
}
