/** Whether an object becomes slower when many others hold it, too. */
import { type Case, type Claim } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atLeast } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { estimate, ratios } from '../support/statistics.js'

/** Rates per round: the second ones are measured by the first ones. */
type Comparisons = Readonly<
  Record<string, { readonly base: readonly number[]; readonly compared: readonly number[] }>
>

/** What is to be kept of the rate that it is measured by. */
const AIMS: Readonly<Record<string, number>> = {
  '64 readers of one lock, of 64 plain locks': 0.8,
  'a reader beside 500 readers, of one beside 1': 0.8,
  'a permit beside 10,000 live ones, of one beside 10': 0.66,
}

export const company: Case = {
  name: 'company',
  title: 'Beside many other holders',
  about: 'Callers acquire and release what several can hold at once, while few or many others hold it.',
  async run({ server, rounds, sliceMs }): Promise<Findings> {
    await using worker = new Worker()
    const input = { url: server.url, rounds, sliceMs }
    const found = (await worker.call('company', 'run', input)) as Comparisons
    await server.send('FLUSHALL')
    const claims = Object.entries(found).map(([what, { base, compared }]): Claim => {
      const ratio = estimate(ratios(compared, base))
      const least = AIMS[what] ?? 0
      return atLeast(`${what}: ≥ ${least} of its rate`, ratio, least)
    })
    return { claims, tables: [], charts: [], raw: found }
  },
}
