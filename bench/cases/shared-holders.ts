/**
 * Measures whether acquiring a lock or semaphore that allows several holders gets slower as the number of
 * holders grows.
 */
import { formatEstimate, type Case } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { Worker } from '../support/processes.js'
import { estimate, ratios } from '../support/statistics.js'

/**
 * Maps the label of each comparison to the acquire/release rates of its two setups: the baseline, and the
 * setup that is compared with the baseline. Each array has one rate per round.
 */
type Comparisons = Readonly<
  Record<string, { readonly base: readonly number[]; readonly compared: readonly number[] }>
>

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
    const rows = Object.entries(comparisons).map(
      ([label, { base, compared }]) => [label, formatEstimate(estimate(ratios(compared, base)))] as const,
    )
    return {
      aims: [],
      tables: [{ title: 'Rates', columns: ['ratio (95 % CI)'], rows }],
      charts: [],
      raw: comparisons,
    }
  },
}
