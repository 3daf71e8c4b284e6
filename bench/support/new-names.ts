/** Measures free locks that have a new name for each call, as with one lock per order. */
import type { Contender } from '../contenders/index.mjs'
import { formatNumber, interleave, labelOf, type BenchContext, type Measured, type Table } from './case.js'
import { inShortSlices, WARM_UP_WORKLOAD, type PairsResult } from './pairs.js'
import { Worker } from './processes.js'
import type { Metric } from './settings.js'
import { median } from './statistics.js'

export type Rate = Pick<PairsResult, 'perSecond' | 'sent'>

export const RATE_METRIC: Metric<Rate> = { name: 'pairs/s', of: ({ perSecond }) => perSecond }

/** The results for one number of callers. */
export interface Rates {
  readonly callers: number
  readonly all: readonly Measured<Rate>[]
}

/** Measures the selected contenders in one process. `urls` gives the address of each. */
export async function measureNewNames(
  bench: BenchContext,
  urls: ReadonlyMap<Contender, string>,
  callerCounts: readonly number[],
): Promise<readonly Rates[]> {
  const contenders = [...urls.keys()].filter(bench.isSelected)
  await using worker = new Worker()
  const runSlice = async (contender: Contender, workload: typeof WARM_UP_WORKLOAD): Promise<Rate> =>
    (await worker.call('pairs', 'slice', {
      ...workload,
      index: contenders.indexOf(contender),
      newNames: true,
    })) as Rate
  for (const contender of contenders) {
    await worker.call('pairs', 'prepare', { contenders: [contender], url: urls.get(contender) })
    for (let round = 0; round < bench.rounds; round++) await runSlice(contender, WARM_UP_WORKLOAD)
  }
  const { rounds, sliceMs } = inShortSlices(bench)
  const results: Rates[] = []
  for (const callers of callerCounts) {
    const run = (contender: Contender): Promise<Rate> =>
      runSlice(contender, { callers, sliceMs: 2 * sliceMs })
    results.push({ callers, all: await interleave(contenders, { ...bench, rounds }, run) })
  }
  return results
}

export function titleOf(server: string, { callers }: Rates): string {
  return `${server}, ${callers === 1 ? 'one caller' : `${callers} callers`}`
}

export function buildRateTable(server: string, rates: Rates): Table {
  const rows = rates.all.map(({ contender, rounds }): Table['rows'][number] => {
    const perSecond = median(rounds.map(RATE_METRIC.of))
    return [
      labelOf(contender),
      formatNumber(perSecond),
      formatNumber((rates.callers * 1_000) / perSecond, 2),
      formatNumber(median(rounds.map(({ sent }) => sent)), 2),
    ]
  })
  return { title: titleOf(server, rates), columns: [RATE_METRIC.name, 'mean ms', 'commands per pair'], rows }
}
