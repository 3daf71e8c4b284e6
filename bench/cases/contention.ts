/** Measures many callers in several processes that contend for one lock and release it immediately. */
import { LOCK, type Contender } from '../contenders/index.mjs'
import {
  type BenchContext,
  type Case,
  type AimResult,
  formatNumber,
  bestPoints,
  ratio,
  labelOf,
  mergeFindings,
} from '../support/case.js'
import type { Chart, Findings, Measured, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/aims.js'
import { runContention } from '../support/contention.js'
import type { ContentionResult } from '../support/timeline.js'
import { Workers } from '../support/processes.js'
import { participantsOf, REDISSON, startRedisson } from '../support/redisson.js'
import { waitingContenders, best, measureBest, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

const PROCESSES = [2, 4]
const CALLERS = 16
const MIN_RATIO_TO_BEST_PEER = 10
const MAX_COMMANDS_PER_GRANT = 1
const MAX_GRANT_IMBALANCE = 1.5
const MAX_LONGEST_TO_MEDIAN_WAIT = 10
/** Shorter than the watchdog's 30 s, so that the TTL on the server shows which of the two is in use. */
const LEASE_MS = 20_000
const LEASED: Contender = { ...LOCK, name: 'Lock, with a leaseTime', setting: 'leased', leaseMs: LEASE_MS }
const MIN_LEASED_TO_RENEWED_RATE = 0.8

type Series = Measured<ContentionResult>

const RATE: Metric<ContentionResult> = {
  name: 'to another caller/s',
  of: ({ toOtherCaller }) => toOtherCaller,
}
const P99: Metric<ContentionResult> = { name: 'p99 ms', of: ({ waits }) => waits.p99, lowerIsBetter: true }

function selectContenders({ quick, isSelected }: BenchContext): readonly Contender[] {
  return [LEASED, ...waitingContenders()]
    .flatMap((contender) => (quick ? contender : withPipelining(contender)))
    .filter(isSelected)
}

function medianOf(series: Series, of: (result: ContentionResult) => number): number {
  return median(series.rounds.map(of))
}

function total(series: Series, of: (result: ContentionResult) => number): number {
  return series.rounds.reduce((sum, result) => sum + of(result), 0)
}

/** Returns the highest grant count divided by the lowest, summed over all rounds. */
function imbalance(series: Series, of: (result: ContentionResult) => readonly number[]): number {
  const sums = (series.rounds[0] === undefined ? [] : of(series.rounds[0])).map((_, i) =>
    total(series, (result) => of(result)[i] ?? 0),
  )
  return Math.max(...sums) / Math.min(...sums)
}

function longestWaitMs(series: Series): number {
  return Math.max(...series.rounds.map(({ waits }) => waits.max))
}

/** Returns the percentage of grants that went to another process. */
function crossProcessPercent(series: Series): number {
  return (
    (100 * total(series, ({ toOtherProcess }) => toOtherProcess)) / total(series, ({ granted }) => granted)
  )
}

function table(processes: number, all: readonly Series[]): Table {
  const columns: Record<string, (series: Series) => string> = {
    [RATE.name]: (series) => formatNumber(medianOf(series, RATE.of)),
    'to another process/s': (series) =>
      formatNumber(medianOf(series, ({ toOtherProcess }) => toOtherProcess)),
    'grants/s': (series) => formatNumber(medianOf(series, ({ granted }) => granted)),
    'to another process, %': (series) => formatNumber(crossProcessPercent(series), 1),
    'commands per grant': (series) =>
      formatNumber(
        medianOf(series, ({ sent }) => sent),
        2,
      ),
    'p50 ms': (series) =>
      formatNumber(
        medianOf(series, ({ waits }) => waits.p50),
        1,
      ),
    [P99.name]: (series) => formatNumber(medianOf(series, P99.of), 1),
    'longest ms': (series) => formatNumber(longestWaitMs(series), 1),
    'callers, most/least': (series) =>
      formatNumber(
        imbalance(series, ({ perCaller }) => perCaller),
        1,
      ),
    'processes, most/least': (series) =>
      formatNumber(
        imbalance(series, ({ perProcess }) => perProcess),
        1,
      ),
  }
  const rows = all.map((series): Table['rows'][number] => [
    labelOf(series.contender) + (total(series, ({ stuck }) => stuck) > 0 ? ', callers stuck' : ''),
    ...Object.values(columns).map((cell) => cell(series)),
  ])
  return {
    title: `${processes} processes × ${CALLERS} callers, one lock, holds of 0 ms`,
    columns: Object.keys(columns),
    rows,
  }
}

/** Picks the series that the aims compare. */
function comparedSeries(all: readonly Series[]) {
  const find = (target: Contender): Series | undefined =>
    all.find(({ contender }) => labelOf(contender) === labelOf(target))
  const peers = all.filter(({ contender }) => contender.kind === 'peer')
  return {
    lock: find(LOCK),
    leased: find(LEASED),
    queue: best(
      all.filter(({ contender }) => contender.file === 'blpop-queue'),
      RATE,
    ),
    fastest: best(peers, RATE),
    lowestP99: best(peers, P99),
  }
}

function rateAim(one: Series | undefined, other: Series | undefined, factor: number): AimResult | undefined {
  if (one === undefined || other === undefined) return undefined
  const aim = `${one.contender.name} ≥ ${factor} × ${labelOf(other.contender)}`
  return atLeast(aim, ratio(one, other, RATE.of), factor)
}

function evaluateAims(processes: number, all: readonly Series[]): readonly AimResult[] {
  const { lock, leased, queue, fastest, lowestP99 } = comparedSeries(all)
  if (lock === undefined) return []
  const limitAim = (what: string, value: number, limit: number): AimResult =>
    atMost(`${what} ≤ ${limit}`, value, limit)
  const found = [
    rateAim(lock, fastest, MIN_RATIO_TO_BEST_PEER),
    rateAim(lock, queue, 1),
    rateAim(leased, fastest, MIN_RATIO_TO_BEST_PEER),
    rateAim(leased, queue, 1),
    rateAim(leased, lock, MIN_LEASED_TO_RENEWED_RATE),
    limitAim(
      'commands per grant',
      medianOf(lock, ({ sent }) => sent),
      MAX_COMMANDS_PER_GRANT,
    ),
    limitAim(
      'grants of the most served caller ÷ the least served',
      imbalance(lock, ({ perCaller }) => perCaller),
      MAX_GRANT_IMBALANCE,
    ),
    limitAim(
      'longest wait ÷ median wait',
      longestWaitMs(lock) / medianOf(lock, ({ waits }) => waits.p50),
      MAX_LONGEST_TO_MEDIAN_WAIT,
    ),
    lowestP99 && atMost(`p99 wait ≤ 1 × ${labelOf(lowestP99.contender)}`, ratio(lock, lowestP99, P99.of), 1),
  ]
  return found
    .filter((result) => result !== undefined)
    .map((result) => ({ ...result, aim: `${processes} processes: ${result.aim}` }))
}

function remark(processes: number, all: readonly Series[]): string {
  const { lock, leased, queue, fastest } = comparedSeries(all)
  const shares = [lock, leased, fastest, queue]
    .filter((series) => series !== undefined)
    .map((series) => {
      const rate = formatNumber(medianOf(series, ({ toOtherProcess }) => toOtherProcess))
      return `${series.contender.name}: ${formatNumber(crossProcessPercent(series))} % (${rate} per second)`
    })
  return `Share of grants that move to another process, with ${processes} processes. ${shares.join('; ')}.`
}

function chart(processes: number, all: readonly Series[]): Chart {
  return {
    file: `contention-${processes}`,
    title: `One lock, ${processes} processes × ${CALLERS} callers`,
    value: 'grants to another caller, per second',
    logarithmic: true,
    points: bestPoints(all, { value: (series) => medianOf(series, ({ toOtherCaller }) => toOtherCaller) }),
  }
}

export const contention: Case = {
  name: 'contention',
  title: 'Contention for one lock',
  description:
    'In each of 2 or 4 processes, 16 callers acquire and release one lock as fast as they can. Only grants to a different caller count, because a caller that re-acquires its own lock keeps all others waiting. `Lock` passes most grants between callers of one process without a command. With a `leaseTime`, which is the kind of lease that most peers use, each grant needs a command.',
  async run(bench): Promise<Findings> {
    const { server, sliceMs, isSelected } = bench
    const maxProcesses = Math.max(...PROCESSES)
    await using workers = new Workers(maxProcesses)
    await using redisson = isSelected(REDISSON) ? await startRedisson(server, maxProcesses) : undefined
    const contenders = [...selectContenders(bench), ...(redisson === undefined ? [] : [REDISSON])]
    const parts: Findings[] = []
    // The most processes first, so that one warm-up serves all.
    for (const processes of [...PROCESSES].reverse()) {
      const options = { processes, callers: CALLERS, locks: 1, sliceMs, holdMs: 0, pauseMs: 0 }
      const run = (contender: Contender): Promise<ContentionResult> => {
        const participants = participantsOf(contender, { workers, redisson })
        return runContention({ server, participants }, contender, options)
      }
      const { all, trials } = await measureBest(bench, { contenders, metrics: [RATE, P99], run })
      parts.unshift({
        aims: evaluateAims(processes, all),
        remarks: [remark(processes, all)],
        tables: [table(processes, all), trials],
        charts: [chart(processes, all)],
        raw: all,
      })
    }
    return mergeFindings(parts)
  },
}
