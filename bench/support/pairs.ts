/** Measures the rate of uncontended acquire/release pairs, in short interleaved slices. */
import { labelOf, type Contender } from '../contenders/index.mjs'
import { interleave, type BenchContext } from './case.ts'
import { Worker } from './processes.ts'
import { median } from './statistics.ts'
import { joinTables, tabulate, type Table } from './table.ts'
import { becomesTrue, verify } from './verify.mjs'

export interface Slice {
  readonly pairCount: number
  readonly perSecond: number
  /** The number of connections that sent SQL statements. */
  readonly connections: number
}

export interface PairsOptions {
  /** The numbers of callers to measure. Each gives one column. */
  readonly callers: readonly number[]
  readonly url?: string
  /** Whether all callers use one object, instead of one each. */
  readonly sharedName?: boolean
  /** Whether each call uses a new name, as with one lock per order. */
  readonly newNames?: boolean
  /** Whether a pair takes milliseconds, so that the warm-up and the slices must be longer. */
  readonly isSlow?: boolean
}

/** Many callers quickly reach the tens of thousands of calls that JIT optimisation needs. */
const WARM_UP = { callers: 64, sliceMs: 700 }

/**
 * Measures the contenders in one process. Separate processes would distort the comparison, because one that
 * shares a core with the server has a much shorter round trip.
 */
export async function measurePairs(
  bench: BenchContext,
  allContenders: readonly Contender[],
  { callers: callerCounts, url = bench.server.url, isSlow = false, ...naming }: PairsOptions,
): Promise<Table> {
  const contenders = allContenders.filter(bench.isSelected)
  await using worker = new Worker()
  await worker.call('pairs', 'prepare', { contenders, url })
  const runSlice = async (contender: Contender, load: typeof WARM_UP): Promise<Slice> =>
    (await worker.call('pairs', 'slice', {
      ...naming,
      ...load,
      index: contenders.indexOf(contender),
    })) as Slice
  for (const contender of contenders) {
    for (let i = 1; isSlow && i < bench.rounds; i++) await runSlice(contender, WARM_UP)
    // A pool opens its connections one by one, so repeat the warm-up until all of them are in use.
    const { connections = 0 } = contender
    const isWarm = await becomesTrue(
      async () => (await runSlice(contender, WARM_UP)).connections >= connections,
    )
    verify(isWarm, `${labelOf(contender)} should use ${connections} connections`)
  }
  // More and shorter rounds spread any background load over the contenders.
  const [rounds, sliceMs] = [bench.rounds * 5, bench.sliceMs / (isSlow ? 3 : 6)]
  const tables: Table[] = []
  for (const callers of callerCounts) {
    const all = await interleave(
      contenders,
      { ...bench, rounds },
      async (contender) => (await runSlice(contender, { callers, sliceMs })).perSecond,
    )
    const name = callers === 1 ? 'pairs/s, one caller' : `pairs/s, ${callers} callers`
    tables.push(tabulate(all, [{ name, decimals: 0, better: 'higher', of: median }]))
  }
  return joinTables(tables)
}
