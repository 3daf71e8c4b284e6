/**
 * Measures whether acquiring a lock or semaphore that allows several holders gets slower as the number of
 * holders grows.
 */
import { type Case, type AimResult } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atLeast } from '../support/aims.js'
import { Worker } from '../support/processes.js'
import { estimate, ratios } from '../support/statistics.js'

/**
 * Maps the label of each comparison to the acquire/release rates of its two setups: the baseline, and the
 * setup that is compared with the baseline. Each array has one rate per round.
 */
type Comparisons = Readonly<
  Record<string, { readonly base: readonly number[]; readonly compared: readonly number[] }>
>

/**
 * The performance targets, keyed by the label of the comparison. Each value is the minimum throughput as a
 * fraction of the baseline's throughput.
 */
const MIN_RATIOS: Readonly<Record<string, number>> = {
  '64 readers of one lock vs. 64 separate locks': 0.8,
  'a reader with 500 other readers vs. with 1': 0.8,
  'a permit with 10,000 others held vs. with 10': 0.66,
}

export const sharedHolders: Case = {
  name: 'company',
  title: 'Shared objects with many holders',
  description:
    'Callers acquire and release read locks and permits while few or many others hold them. Each figure is the ratio of two rates.',
  async run({ server, rounds, sliceMs }): Promise<Findings> {
    await using worker = new Worker()
    const jobInput = { url: server.url, rounds, sliceMs }
    const comparisons = (await worker.call('shared-holders', 'run', jobInput)) as Comparisons
    await server.send('FLUSHALL')
    const aims = Object.entries(comparisons).map(([label, { base, compared }]): AimResult => {
      const rateRatio = estimate(ratios(compared, base))
      const minRatio = MIN_RATIOS[label] ?? 0
      return atLeast(`${label}: rate ratio ≥ ${minRatio}`, rateRatio, minRatio)
    })
    return { aims, tables: [], charts: [], raw: comparisons }
  },
}
