/** Measures the overhead of recording metrics. */
import { LOCK as OFF, type Contender } from '../contenders/index.mjs'
import { type Bench, type Case, digits, type Findings, interleave, title } from '../support/case.js'
import { atLeast } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { estimate, median, ratios } from '../support/statistics.js'

interface Slice {
  readonly perSecond: number
  readonly cpuMicros: number
}

const ON: Contender = { ...OFF, name: 'Lock, with metrics', setting: 'metered' }
const LEAST = 0.98
/** Speed varies between processes, so each variant runs in several. */
const PROCESSES = 4
const WARM_UP_MS = 700

/** A metrics subscriber affects all locks in its process, so each variant gets its own process. */
async function measure(bench: Bench): Promise<readonly (readonly Slice[])[]> {
  await using off = new Worker()
  await using on = new Worker()
  const workers = new Map([
    [OFF, off],
    [ON, on],
  ])
  const run = async (contender: Contender, callers: number, sliceMs: number): Promise<Slice> =>
    (await workers.get(contender)?.call('pairs', 'slice', { index: 0, callers, sliceMs })) as Slice
  for (const [contender, worker] of workers) {
    await worker.call('pairs', 'prepare', { contenders: [contender], url: bench.server.url })
    await run(contender, 64, WARM_UP_MS)
  }
  const all = await interleave([OFF, ON], bench, (contender) => run(contender, 1, bench.sliceMs / 2))
  for (const worker of workers.values()) await worker.call('pairs', 'close', undefined)
  return all.map(({ rounds }) => rounds)
}

async function run(bench: Bench): Promise<Findings> {
  const [off, on]: [Slice[], Slice[]] = [[], []]
  for (let i = 0; i < PROCESSES; i++) {
    const [without = [], having = []] = await measure(bench)
    off.push(...without)
    on.push(...having)
  }
  const rates = (slices: readonly Slice[]): number[] => slices.map(({ perSecond }) => perSecond)
  const found = estimate(ratios(rates(on), rates(off)))
  const rowOf = (contender: Contender, slices: readonly Slice[]) =>
    [
      title(contender),
      digits(median(rates(slices))),
      digits(median(slices.map(({ cpuMicros }) => cpuMicros)), 1),
    ] as const
  return {
    claims: [atLeast(`${title(ON)} ≥ ${LEAST} × ${OFF.name}`, found, LEAST, 3)],
    tables: [
      {
        title: 'one caller',
        columns: ['pairs/s', 'client CPU, µs per pair'],
        rows: [rowOf(OFF, off), rowOf(ON, on)],
      },
    ],
    charts: [],
    raw: { off, on },
  }
}

export const metrics: Case = {
  name: 'metrics',
  title: 'A lock with metrics',
  about:
    'One caller acquires and releases an uncontended lock. Two processes alternate: one records metrics with `holdfast/otel` and a real `MeterProvider`, and the other records none.',
  run,
}
