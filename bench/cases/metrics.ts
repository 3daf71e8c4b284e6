/** Measures the overhead of recording metrics. */
import { LOCK as WITHOUT_METRICS, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  formatEstimate,
  formatNumber,
  type Findings,
  interleave,
  labelOf,
} from '../support/case.js'
import { Worker } from '../support/processes.js'
import { estimate, median, ratios } from '../support/statistics.js'

interface SliceResult {
  readonly perSecond: number
  readonly cpuMicros: number
}

const WITH_METRICS: Contender = { ...WITHOUT_METRICS, name: 'Lock, with metrics', setting: 'metered' }
/** How many processes measure each variant. The speed varies from one process to the next. */
const PROCESSES_PER_VARIANT = 4
const WARM_UP_MS = 700

/**
 * Measures locks with and without metrics. Each variant has its own process, because metrics apply to a whole
 * process.
 */
async function measureBothVariants(bench: BenchContext): Promise<readonly (readonly SliceResult[])[]> {
  await using workerWithoutMetrics = new Worker()
  await using workerWithMetrics = new Worker()
  const workers = new Map([
    [WITHOUT_METRICS, workerWithoutMetrics],
    [WITH_METRICS, workerWithMetrics],
  ])
  const runSlice = async (contender: Contender, callers: number, sliceMs: number): Promise<SliceResult> =>
    (await workers.get(contender)?.call('pairs', 'slice', { index: 0, callers, sliceMs })) as SliceResult
  for (const [contender, worker] of workers) {
    await worker.call('pairs', 'prepare', { contenders: [contender], url: bench.server.url })
    await runSlice(contender, 64, WARM_UP_MS)
  }
  const allSeries = await interleave([WITHOUT_METRICS, WITH_METRICS], bench, (contender) =>
    runSlice(contender, 1, bench.sliceMs / 2),
  )
  for (const worker of workers.values()) await worker.call('pairs', 'close', undefined)
  return allSeries.map(({ rounds }) => rounds)
}

async function run(bench: BenchContext): Promise<Findings> {
  const [slicesWithoutMetrics, slicesWithMetrics]: [SliceResult[], SliceResult[]] = [[], []]
  for (let i = 0; i < PROCESSES_PER_VARIANT; i++) {
    const [offSlices = [], onSlices = []] = await measureBothVariants(bench)
    slicesWithoutMetrics.push(...offSlices)
    slicesWithMetrics.push(...onSlices)
  }
  const ratesOf = (slices: readonly SliceResult[]): number[] => slices.map(({ perSecond }) => perSecond)
  const rateRatio = estimate(ratios(ratesOf(slicesWithMetrics), ratesOf(slicesWithoutMetrics)))
  const buildRow = (contender: Contender, slices: readonly SliceResult[]) =>
    [
      labelOf(contender),
      formatNumber(median(ratesOf(slices))),
      formatNumber(median(slices.map(({ cpuMicros }) => cpuMicros)), 1),
    ] as const
  return {
    aims: [],
    remarks: [`The rate with metrics is ${formatEstimate(rateRatio, 3)} times that without.`],
    tables: [
      {
        title: 'one caller',
        columns: ['pairs/s', 'client CPU, µs per pair'],
        rows: [buildRow(WITHOUT_METRICS, slicesWithoutMetrics), buildRow(WITH_METRICS, slicesWithMetrics)],
      },
    ],
    charts: [],
    raw: { off: slicesWithoutMetrics, on: slicesWithMetrics },
  }
}

export const metrics: Case = {
  name: 'metrics',
  title: 'A lock with metrics',
  description:
    'One caller acquires and releases an uncontended lock. Two processes alternate: one records metrics with `holdfast/otel` and a real `MeterProvider`, and the other records none.',
  run,
}
