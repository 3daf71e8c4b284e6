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

const RATE: Metric<ContentionResult> = { name: 'grants/s', of: ({ granted }) => granted }
const P99: Metric<ContentionResult> = {
  name: 'p99 wait, ms',
  of: ({ waits }) => waits.p99,
  lowerIsBetter: true,
}

interface Load {
  readonly name: string
  readonly processes: number
  readonly callers: number
  readonly holdMs: number
}

const CONTENDED: Load = { name: '2 processes × 16 callers', processes: 2, callers: 16, holdMs: 5 }
const FREE: Load = { name: 'one caller', processes: 1, callers: 1, holdMs: 0 }

async function measure(bench: BenchContext, workers: Workers, load: Load): Promise<Findings> {
  const { server, sliceMs, isSelected } = bench
  const isFree = load === FREE
  const settings = isFree ? semaphores : semaphores.flatMap(withRetryDelays)
  const contenders = settings.flatMap(withPipelining).filter(isSelected)
  const metrics = isFree ? [RATE] : [RATE, P99]
  const run = async (contender: Contender): Promise<ContentionResult> => {
    const options = { ...load, locks: 1, sliceMs, pauseMs: 0 }
    const found = await runContention({ server, participants: workers }, contender, options)
    const expectedHolders = isFree ? 1 : PERMITS
    verify(
      found.maxHolders === expectedHolders,
      `expected a peak of ${expectedHolders} simultaneous holders, but found ${found.maxHolders}`,
    )
    return found
  }
  const { all, trials } = await measureBest(bench, { contenders, metrics, run })
  const ours = all.find(({ contender }) => contender.kind === 'ours')
  const peers = all.filter((series) => series !== ours)
  const aims = metrics.flatMap((metric) => {
    const peer = best(peers, metric)
    if (ours === undefined || peer === undefined) return []
    const [compare, relation] = metric === RATE ? [atLeast, 'grants ≥'] : [atMost, 'p99 wait ≤']
    return compare(
      `${load.name}: ${relation} 1 × ${labelOf(peer.contender)}`,
      ratio(ours, peer, metric.of),
      1,
    )
  })
  const rows = all.map(({ contender, rounds }): Table['rows'][number] => [
    labelOf(contender),
    formatNumber(median(rounds.map(RATE.of))),
    formatNumber(median(rounds.map(P99.of)), 1),
    formatNumber(median(rounds.map(({ sent }) => sent)), 2),
  ])
  const columns = [RATE.name, P99.name, 'commands per grant']
  const table = { title: `${load.name}, holds of ${load.holdMs} ms`, columns, rows }
  return { aims, tables: [table, trials], charts: [], raw: all }
}

export const permits: Case = {
  name: 'permits',
  title: 'Permits',
  description: `Compares \`permitSemaphore\` with the \`Semaphore\` of redis-semaphore, with ${PERMITS} permits. First one caller acquires a permit and releases it at once. Then ${CONTENDED.name} hold permits for ${CONTENDED.holdMs} ms. Every grant counts, even if a caller re-acquires the permit that it just released.`,
  async run(bench): Promise<Findings> {
    await using workers = new Workers(CONTENDED.processes)
    const contended = await measure(bench, workers, CONTENDED)
    return mergeFindings([await measure(bench, workers, FREE), contended])
  },
}
