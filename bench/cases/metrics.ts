/** Measures the overhead of recording metrics. */
import { LOCK as WITHOUT_METRICS, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  formatNumber,
  type Findings,
  interleave,
  labelOf,
} from '../support/case.js'
import { atLeast } from '../support/aims.js'
import { Worker } from '../support/processes.js'
import { estimate, median, ratios } from '../support/statistics.js'

interface Slice {
  readonly perSecond: number
  readonly cpuMicros: number
}

const WITH_METRICS: Contender = { ...WITHOUT_METRICS, name: 'Lock, with metrics', setting: 'metered' }
const MIN_RATE_RATIO = 0.98
/** Speed varies between processes, so each variant runs in several. */
const PROCESSES = 4
const WARM_UP_MS = 700

/** A metrics subscriber affects all locks in its process, so each variant gets its own process. */
async function measure(bench: BenchContext): Promise<readonly (readonly Slice[])[]> {
  await using off = new Worker()
  await using on = new Worker()
  const workers = new Map([
    [WITHOUT_METRICS, off],
    [WITH_METRICS, on],
  ])
  const run = async (contender: Contender, callers: number, sliceMs: number): Promise<Slice> =>
    (await workers.get(contender)?.call('pairs', 'slice', { index: 0, callers, sliceMs })) as Slice
  for (const [contender, worker] of workers) {
    await worker.call('pairs', 'prepare', { contenders: [contender], url: bench.server.url })
    await run(contender, 64, WARM_UP_MS)
  }
  const all = await interleave([WITHOUT_METRICS, WITH_METRICS], bench, (contender) =>
    run(contender, 1, bench.sliceMs / 2),
  )
  for (const worker of workers.values()) await worker.call('pairs', 'close', undefined)
  return all.map(({ rounds }) => rounds)
}

async function run(bench: BenchContext): Promise<Findings> {
  const [off, on]: [Slice[], Slice[]] = [[], []]
  for (let i = 0; i < PROCESSES; i++) {
    const [offSlices = [], onSlices = []] = await measure(bench)
    off.push(...offSlices)
    on.push(...onSlices)
  }
  const rates = (slices: readonly Slice[]): number[] => slices.map(({ perSecond }) => perSecond)
  const found = estimate(ratios(rates(on), rates(off)))
  const rowOf = (contender: Contender, slices: readonly Slice[]) =>
    [
      labelOf(contender),
      formatNumber(median(rates(slices))),
      formatNumber(median(slices.map(({ cpuMicros }) => cpuMicros)), 1),
    ] as const
  return {
    aims: [
      atLeast(
        `${labelOf(WITH_METRICS)} ≥ ${MIN_RATE_RATIO} × ${WITHOUT_METRICS.name}`,
        found,
        MIN_RATE_RATIO,
        3,
      ),
    ],
    tables: [
      {
        title: 'one caller',
        columns: ['pairs/s', 'client CPU, µs per pair'],
        rows: [rowOf(WITHOUT_METRICS, off), rowOf(WITH_METRICS, on)],
      },
    ],
    charts: [],
    raw: { off, on },
  }
}

export const metrics: Case = {
  name: 'metrics',
  title: 'A lock with metrics',
  description:
    'One caller acquires and releases an uncontended lock. Two processes alternate: one records metrics with `holdfast/otel` and a real `MeterProvider`, and the other records none.',
  run,
}
