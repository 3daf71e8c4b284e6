/** Compares `permitSemaphore` with the semaphore of redis-semaphore. */
import { PERMITS, semaphores, type Contender } from '../contenders/index.mjs'
import { type BenchContext, type Case, formatNumber, ratio, labelOf, mergeFindings } from '../support/case.js'
import type { Findings, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/aims.js'
import { runContention } from '../support/contention.js'
import type { ContentionResult } from '../support/timeline.js'
import { Workers } from '../support/processes.js'
import { verify } from '../support/verify.mjs'
import { best, measureBest, withPipelining, withRetryDelays, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

const RATE_METRIC: Metric<ContentionResult> = { name: 'grants/s', of: ({ granted }) => granted }
const P99_METRIC: Metric<ContentionResult> = {
  name: 'p99 wait, ms',
  of: ({ waits }) => waits.p99,
  lowerIsBetter: true,
}

interface Workload {
  readonly name: string
  readonly processes: number
  readonly callers: number
  readonly holdMs: number
}

const CONTENDED_LOAD: Workload = { name: '2 processes × 16 callers', processes: 2, callers: 16, holdMs: 5 }
const UNCONTENDED_LOAD: Workload = { name: 'one caller', processes: 1, callers: 1, holdMs: 0 }

async function measureLoad(bench: BenchContext, workers: Workers, load: Workload): Promise<Findings> {
  const { server, sliceMs, isSelected } = bench
  const isUncontended = load === UNCONTENDED_LOAD
  const semaphoreVariants = isUncontended ? semaphores : semaphores.flatMap(withRetryDelays)
  const contenders = semaphoreVariants.flatMap(withPipelining).filter(isSelected)
  const metrics = isUncontended ? [RATE_METRIC] : [RATE_METRIC, P99_METRIC]
  const runRound = async (contender: Contender): Promise<ContentionResult> => {
    const options = { ...load, locks: 1, sliceMs, pauseMs: 0 }
    const result = await runContention({ server, participants: workers }, contender, options)
    const expectedHolders = isUncontended ? 1 : PERMITS
    verify(
      result.maxHolders === expectedHolders,
      `expected a peak of ${expectedHolders} simultaneous holders, but found ${result.maxHolders}`,
    )
    return result
  }
  const { all, trials } = await measureBest(bench, { contenders, metrics, run: runRound })
  const holdfastSeries = all.find(({ contender }) => contender.kind === 'ours')
  const peers = all.filter((series) => series !== holdfastSeries)
  const aims = metrics.flatMap((metric) => {
    const peer = best(peers, metric)
    if (holdfastSeries === undefined || peer === undefined) return []
    const [compare, relation] = metric === RATE_METRIC ? [atLeast, 'grants ≥'] : [atMost, 'p99 wait ≤']
    return compare(
      `${load.name}: ${relation} 1 × ${labelOf(peer.contender)}`,
      ratio(holdfastSeries, peer, metric.of),
      1,
    )
  })
  const rows = all.map(({ contender, rounds }): Table['rows'][number] => [
    labelOf(contender),
    formatNumber(median(rounds.map(RATE_METRIC.of))),
    formatNumber(median(rounds.map(P99_METRIC.of)), 1),
    formatNumber(median(rounds.map(({ sent }) => sent)), 2),
  ])
  const columns = [RATE_METRIC.name, P99_METRIC.name, 'commands per grant']
  const table = { title: `${load.name}, holds of ${load.holdMs} ms`, columns, rows }
  return { aims, tables: [table, trials], charts: [], raw: all }
}

export const permits: Case = {
  name: 'permits',
  title: 'Permits',
  description: `Compares \`permitSemaphore\` with the \`Semaphore\` of redis-semaphore, with ${PERMITS} permits. First one caller acquires a permit and releases it at once. Then ${CONTENDED_LOAD.name} hold permits for ${CONTENDED_LOAD.holdMs} ms. Every grant counts, even if a caller re-acquires the permit that it just released.`,
  async run(bench): Promise<Findings> {
    await using workers = new Workers(CONTENDED_LOAD.processes)
    const contendedFindings = await measureLoad(bench, workers, CONTENDED_LOAD)
    return mergeFindings([await measureLoad(bench, workers, UNCONTENDED_LOAD), contendedFindings])
  },
}
