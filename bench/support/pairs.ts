/** Measures the rate and cost of uncontended acquire/release pairs, in short interleaved slices. */
import type { Contender } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Measured } from './case.js'
import type { NodeBinary } from './nodes.js'
import { Worker } from './processes.js'
import { commandsExecuted, cpuTimeMicros } from './server-stats.js'

/** The result of one slice. Costs are per pair. */
export interface PairsResult {
  readonly perSecond: number
  readonly cpuMicros: number
  readonly serverMicros: number
  /** The commands that the client sent. */
  readonly sent: number
  /** The commands that the server executed, including those inside scripts. */
  readonly executed: number
}

interface Workload {
  readonly callers: number
  /** Whether all callers use one object, instead of one each. */
  readonly sharedName: boolean
  readonly node: NodeBinary
}

type JobResult = Pick<PairsResult, 'perSecond' | 'cpuMicros' | 'sent'> & { readonly pairCount: number }

/**
 * The warm-up uses many callers, to quickly reach the tens of thousands of calls that JIT optimisation needs.
 */
export const WARM_UP_WORKLOAD = { callers: 64, sliceMs: 700 }

/** Splits the rounds into more and shorter ones, which spreads any background load over the contenders. */
export function inShortSlices(bench: BenchContext): BenchContext {
  return { ...bench, rounds: bench.rounds * 5, sliceMs: bench.sliceMs / 6 }
}

/**
 * Measures the contenders in one process. Separate processes would distort the comparison, because one that
 * shares a core with the server has a much shorter round trip.
 */
export async function measurePairs(
  contenders: readonly Contender[],
  bench: BenchContext,
  { node, ...workload }: Workload,
): Promise<readonly Measured<PairsResult>[]> {
  const { server, rounds, sliceMs } = inShortSlices(bench)
  await using worker = new Worker([], node.path)
  const runSlice = async (contender: Contender, input: object): Promise<PairsResult> => {
    const [microsBefore, executedBefore] = [await cpuTimeMicros(server), await commandsExecuted(server)]
    const index = contenders.indexOf(contender)
    const result = (await worker.call('pairs', 'slice', { ...input, index })) as JobResult
    const executed = ((await commandsExecuted(server)) - executedBefore) / result.pairCount
    const serverMicros = ((await cpuTimeMicros(server)) - microsBefore) / result.pairCount
    return { ...result, executed, serverMicros }
  }
  await server.send('FLUSHALL')
  await worker.call('pairs', 'prepare', { contenders, url: server.url })
  for (const contender of contenders) {
    await runSlice(contender, WARM_UP_WORKLOAD)
    await runSlice(contender, { ...workload, sliceMs: WARM_UP_WORKLOAD.sliceMs / 2 })
  }
  const allSeries = await interleave(contenders, { ...bench, rounds }, (contender) =>
    runSlice(contender, { ...workload, sliceMs }),
  )
  await server.send('FLUSHALL')
  return allSeries
}
