/** Measures whether a shared object slows down when it has many other holders. */
import { type Case, type Claim } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atLeast } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { estimate, ratios } from '../support/statistics.js'

/** The per-round rates of each comparison, by its label. */
type Comparisons = Readonly<
  Record<string, { readonly base: readonly number[]; readonly compared: readonly number[] }>
>

/** For each comparison, the minimum ratio of `compared` to `base`. */
const AIMS: Readonly<Record<string, number>> = {
  '64 readers of one lock vs. 64 separate locks': 0.8,
  'a reader with 500 other readers vs. with 1': 0.8,
  'a permit with 10,000 others held vs. with 10': 0.66,
}

export const company: Case = {
  name: 'company',
  title: 'Shared objects with many holders',
  about:
    'Callers acquire and release read locks and permits while few or many others hold them. Each figure is the ratio of two rates.',
  async run({ server, rounds, sliceMs }): Promise<Findings> {
    await using worker = new Worker()
    const input = { url: server.url, rounds, sliceMs }
    const found = (await worker.call('company', 'run', input)) as Comparisons
    await server.send('FLUSHALL')
    const claims = Object.entries(found).map(([what, { base, compared }]): Claim => {
      const ratio = estimate(ratios(compared, base))
      const least = AIMS[what] ?? 0
      return atLeast(`${what}: rate ratio ≥ ${least}`, ratio, least)
    })
    return { claims, tables: [], charts: [], raw: found }
  },
}
