/** Measures many callers in several processes that contend for one lock and release it immediately. */
import { LOCK, type Contender } from '../contenders/index.mjs'
import { type Bench, type Case, type Claim, digits, points, ratio, title, together } from '../support/case.js'
import type { Chart, Findings, Measured, Table } from '../support/case.js'
import { atLeast, atMost } from '../support/claims.js'
import { contest } from '../support/contest.js'
import type { Contest } from '../support/judge.js'
import { Workers } from '../support/processes.js'
import { participantsOf, REDISSON, startRedisson } from '../support/redisson.js'
import { ableToWait, best, measureBest, withPipelining, type Metric } from '../support/settings.js'
import { median } from '../support/statistics.js'

const PROCESSES = [2, 4]
const CALLERS = 16
const TIMES_BEST_PEER = 10
const COMMANDS_PER_GRANT = 1
const MOST_BY_LEAST = 1.5
const LONGEST_BY_MEDIAN = 10
/** Shorter than the watchdog's 30 s, so that the TTL on the server shows which of the two is in use. */
const LEASE_MS = 20_000
const LEASED: Contender = { ...LOCK, name: 'Lock, with a leaseTime', setting: 'leased', leaseMs: LEASE_MS }
const LEASED_BY_RENEWED = 0.8

type Series = Measured<Contest>

const RATE: Metric<Contest> = { name: 'to another caller/s', of: ({ changed }) => changed }
const P99: Metric<Contest> = { name: 'p99 ms', of: ({ waits }) => waits.p99, lowIsGood: true }

function entrants({ quick, wanted }: Bench): readonly Contender[] {
  return [LEASED, ...ableToWait()]
    .flatMap((contender) => (quick ? contender : withPipelining(contender)))
    .filter(wanted)
}

function middle(series: Series, of: (contest: Contest) => number): number {
  return median(series.rounds.map(of))
}

function total(series: Series, of: (contest: Contest) => number): number {
  return series.rounds.reduce((sum, contest) => sum + of(contest), 0)
}

/** Returns the highest grant count divided by the lowest, summed over all rounds. */
function spread(series: Series, of: (contest: Contest) => readonly number[]): number {
  const sums = (series.rounds[0] === undefined ? [] : of(series.rounds[0])).map((_, i) =>
    total(series, (contest) => of(contest)[i] ?? 0),
  )
  return Math.max(...sums) / Math.min(...sums)
}

function longest(series: Series): number {
  return Math.max(...series.rounds.map(({ waits }) => waits.max))
}

/** Returns the percentage of grants that went to another process. */
function crossing(series: Series): number {
  return (100 * total(series, ({ crossed }) => crossed)) / total(series, ({ granted }) => granted)
}

function table(processes: number, all: readonly Series[]): Table {
  const columns: Record<string, (series: Series) => string> = {
    [RATE.name]: (series) => digits(middle(series, RATE.of)),
    'to another process/s': (series) => digits(middle(series, ({ crossed }) => crossed)),
    'grants/s': (series) => digits(middle(series, ({ granted }) => granted)),
    'to another process, %': (series) => digits(crossing(series), 1),
    'commands per grant': (series) =>
      digits(
        middle(series, ({ sent }) => sent),
        2,
      ),
    'p50 ms': (series) =>
      digits(
        middle(series, ({ waits }) => waits.p50),
        1,
      ),
    [P99.name]: (series) => digits(middle(series, P99.of), 1),
    'longest ms': (series) => digits(longest(series), 1),
    'callers, most/least': (series) =>
      digits(
        spread(series, ({ perCaller }) => perCaller),
        1,
      ),
    'processes, most/least': (series) =>
      digits(
        spread(series, ({ perProcess }) => perProcess),
        1,
      ),
  }
  const rows = all.map((series): Table['rows'][number] => [
    title(series.contender) + (total(series, ({ stuck }) => stuck) > 0 ? ', callers stuck' : ''),
    ...Object.values(columns).map((cell) => cell(series)),
  ])
  return {
    title: `${processes} processes × ${CALLERS} callers, one lock, holds of 0 ms`,
    columns: Object.keys(columns),
    rows,
  }
}

/** Picks the series that the aims compare. */
function roles(all: readonly Series[]) {
  const find = (target: Contender): Series | undefined =>
    all.find(({ contender }) => title(contender) === title(target))
  const peers = all.filter(({ contender }) => contender.kind === 'peer')
  return {
    lock: find(LOCK),
    leased: find(LEASED),
    queue: best(
      all.filter(({ contender }) => contender.file === 'blpop-queue'),
      RATE,
    ),
    fastest: best(peers, RATE),
    steadiest: best(peers, P99),
  }
}

function against(one: Series | undefined, other: Series | undefined, times: number): Claim | undefined {
  if (one === undefined || other === undefined) return undefined
  const aim = `${one.contender.name} ≥ ${times} × ${title(other.contender)}`
  return atLeast(aim, ratio(one, other, RATE.of), times)
}

function claims(processes: number, all: readonly Series[]): readonly Claim[] {
  const { lock, leased, queue, fastest, steadiest } = roles(all)
  if (lock === undefined) return []
  const below = (what: string, value: number, limit: number): Claim =>
    atMost(`${what} ≤ ${limit}`, value, limit)
  const found = [
    against(lock, fastest, TIMES_BEST_PEER),
    against(lock, queue, 1),
    against(leased, fastest, TIMES_BEST_PEER),
    against(leased, queue, 1),
    against(leased, lock, LEASED_BY_RENEWED),
    below(
      'commands per grant',
      middle(lock, ({ sent }) => sent),
      COMMANDS_PER_GRANT,
    ),
    below(
      'grants of the most served caller ÷ the least served',
      spread(lock, ({ perCaller }) => perCaller),
      MOST_BY_LEAST,
    ),
    below(
      'longest wait ÷ median wait',
      longest(lock) / middle(lock, ({ waits }) => waits.p50),
      LONGEST_BY_MEDIAN,
    ),
    steadiest && atMost(`p99 wait ≤ 1 × ${title(steadiest.contender)}`, ratio(lock, steadiest, P99.of), 1),
  ]
  return found
    .filter((claim) => claim !== undefined)
    .map((claim) => ({ ...claim, aim: `${processes} processes: ${claim.aim}` }))
}

function remark(processes: number, all: readonly Series[]): string {
  const { lock, leased, queue, fastest } = roles(all)
  const shares = [lock, leased, fastest, queue]
    .filter((series) => series !== undefined)
    .map((series) => {
      const rate = digits(middle(series, ({ crossed }) => crossed))
      return `${series.contender.name}: ${digits(crossing(series))} % (${rate} per second)`
    })
  return `Share of grants that move to another process, with ${processes} processes. ${shares.join('; ')}.`
}

function chart(processes: number, all: readonly Series[]): Chart {
  return {
    file: `contention-${processes}`,
    title: `One lock, ${processes} processes × ${CALLERS} callers`,
    value: 'grants to another caller, per second',
    logarithmic: true,
    points: points(all, { value: (series) => middle(series, ({ changed }) => changed) }),
  }
}

export const contention: Case = {
  name: 'contention',
  title: 'Contention for one lock',
  about:
    'In each of 2 or 4 processes, 16 callers acquire and release one lock as fast as they can. Only grants to a different caller count, because a caller that re-acquires its own lock keeps all others waiting. `Lock` passes most grants between callers of one process without a command. With a `leaseTime`, which is the kind of lease that most peers use, each grant needs a command.',
  async run(bench): Promise<Findings> {
    const { server, sliceMs, wanted } = bench
    const most = Math.max(...PROCESSES)
    await using workers = new Workers(most)
    await using redisson = wanted(REDISSON) ? await startRedisson(server, most) : undefined
    const contenders = [...entrants(bench), ...(redisson === undefined ? [] : [REDISSON])]
    const parts: Findings[] = []
    // The most processes first, so that one warm-up serves all.
    for (const processes of [...PROCESSES].reverse()) {
      const options = { processes, callers: CALLERS, locks: 1, sliceMs, holdMs: 0, restMs: 0 }
      const run = (contender: Contender): Promise<Contest> => {
        const participants = participantsOf(contender, { workers, redisson })
        return contest({ server, participants }, contender, options)
      }
      const { all, trials } = await measureBest(bench, { contenders, metrics: [RATE, P99], run })
      parts.unshift({
        claims: claims(processes, all),
        remarks: [remark(processes, all)],
        tables: [table(processes, all), trials],
        charts: [chart(processes, all)],
        raw: all,
      })
    }
    return together(parts)
  },
}
