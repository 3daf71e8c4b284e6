/** Measures how often a name is granted while more calls arrive than it can serve. */
import { startProxy } from '../../test/support/proxy.ts'
import { LOCK, REDIS_SEMAPHORE, type Contender } from '../contenders/index.mjs'
import { interleave, type BenchContext, type Case, type Workload } from '../support/case.ts'
import { Workers } from '../support/processes.ts'
import { buildReleased } from '../support/release.ts'
import { median } from '../support/statistics.ts'
import { tabulate } from '../support/table.ts'
import { DEFAULT_TRAFFIC, planCalls, verifyLimit, type Call, type Outcome } from '../support/traffic.ts'
import { verify } from '../support/verify.mjs'
import { describeErrors, JOB, ROUND_DIVISOR, START_DELAY_MS, type Report } from './traffic.ts'

const ROUND_TRIP_MS = 40
const HOLD_MS = 20
const LIMIT_MS = 800
/** A turn consists of an acquisition, a hold and a release. */
const TURNS_PER_SECOND = 1_000 / (HOLD_MS + 2 * ROUND_TRIP_MS)
/** The slow holder has this long to take every place. */
const FIRST_ARRIVAL_MS = 200
const STALL_END_MS = FIRST_ARRIVAL_MS + 1.2 * LIMIT_MS
/** By then, every call that has waited for the slow holder has ended. */
const COUNT_FROM_MS = STALL_END_MS + LIMIT_MS
const SLICES_PER_ROUND = 30
/** The errors of a call that has reached its limit. 23 is the code of a signal's `TimeoutError`. */
const TIMEOUT_PATTERN = /^(HOLDFAST_WAIT_TIMEOUT|23|Acquire .* timeout)$/

interface Load {
  readonly places: number
  /** The arrival rate, as a multiple of the capacity. */
  readonly factor: number
  readonly hasSignal: boolean
}

function planArrivals({ places, factor, hasSignal }: Load, endMs: number): readonly Call[] {
  const rate = factor * places * TURNS_PER_SECOND
  return planCalls({ ...DEFAULT_TRAFFIC, rate, seconds: endMs / 1_000, names: 1, waitMs: LIMIT_MS }, 1)
    .filter(({ at }) => at > FIRST_ARRIVAL_MS)
    .map((call) => ({ ...call, holdMs: HOLD_MS, hasSignal }))
}

/** Returns the reports of the slow holder and of the overloaded process. */
async function play({ server }: BenchContext, contender: Contender, plans: readonly (readonly Call[])[]) {
  await server.send('FLUSHALL')
  // Only an opaque proxy delays pub/sub messages too.
  using proxy = await startProxy({ port: server.port, opaque: true })
  proxy.delayRequests(ROUND_TRIP_MS / 2)
  proxy.delayReplies(ROUND_TRIP_MS / 2)
  await using workers = new Workers(2, ['--no-warnings'])
  await workers.callEach(JOB, 'open', (i) => ({ contender, url: [server, proxy][i]?.url }))
  const beginAt = Number(process.hrtime.bigint()) / 1e6 + START_DELAY_MS
  const input = { beginAt, callers: Infinity, drainMs: 5 * LIMIT_MS }
  return (await workers.callEach(JOB, 'run', (i) => ({ ...input, calls: plans[i] }))) as [Report, Report]
}

async function runRound(bench: BenchContext, load: Load, contender: Contender) {
  const countedMs = bench.sliceMs * SLICES_PER_ROUND
  const endMs = COUNT_FROM_MS + countedMs
  const slowCall: Call = { process: 0, at: 0, names: [0], holdMs: STALL_END_MS, waitMs: LIMIT_MS }
  const slowCalls = Array.from({ length: load.places }, () => ({ ...slowCall }))
  const [slow, { outcomes, commands }] = await play(bench, contender, [slowCalls, planArrivals(load, endMs)])
  const grantTimeOf = ({ grantedAt = Infinity }: Outcome): number => grantedAt
  verifyLimit([...slow.outcomes, ...outcomes], DEFAULT_TRAFFIC, load.places)
  verify(Math.max(...slow.outcomes.map(grantTimeOf)) < FIRST_ARRIVAL_MS, 'the slow holder should come first')
  const served = outcomes.filter(({ grantedAt }) => grantedAt !== undefined)
  verify(
    served.every((call) => grantTimeOf(call) - call.at >= ROUND_TRIP_MS * 0.9),
    'every grant should take a round trip',
  )
  const counted = served.filter((call) => grantTimeOf(call) >= COUNT_FROM_MS && grantTimeOf(call) < endMs)
  return {
    grantsPerSecond: (1_000 * counted.length) / countedMs,
    waitMs: median(counted.map((call) => grantTimeOf(call) - call.at)),
    commandsPerGrant: commands / served.length,
    errors: outcomes
      .flatMap(({ error, endedAt }) => (endedAt === undefined ? 'no answer' : (error ?? [])))
      .filter((error) => !TIMEOUT_PATTERN.test(error)),
  }
}

function listContenders({ withRelease }: BenchContext, places: number): readonly Contender[] {
  const setting = places === 1 ? 'lock' : 'permitSemaphore'
  const limit = places === 1 ? {} : { holders: places }
  const ours = { ...LOCK, name: `Holdfast ${setting}`, file: 'holdfast-traffic', setting, ...limit }
  return [ours, ...(withRelease ? [buildReleased(ours)] : []), { ...REDIS_SEMAPHORE, ...limit }]
}

function medianOf<Field extends string>(field: Field) {
  return (rounds: readonly Record<Field, number>[]): number => median(rounds.map((round) => round[field]))
}

function workload(title: string, load: Load): Workload {
  return {
    title: `${title}, ${load.hasSignal ? 'signal' : 'waitTime'}`,
    async measure(bench) {
      const rounds = Math.ceil(bench.rounds / ROUND_DIVISOR)
      const all = await interleave(listContenders(bench, load.places), { ...bench, rounds }, (contender) =>
        runRound(bench, load, contender),
      )
      const note = all.flatMap(describeErrors).join(' ')
      const table = tabulate(all, [
        { name: 'grants/s', decimals: 1, better: 'higher', of: medianOf('grantsPerSecond') },
        { name: 'p50 wait, ms', decimals: 0, better: 'lower', of: medianOf('waitMs') },
        { name: 'commands', decimals: 1, better: 'lower', of: medianOf('commandsPerGrant') },
      ])
      return { ...table, ...(note !== '' && { note }) }
    },
  }
}

export const overload: Case = {
  name: 'overload',
  title: 'Overload',
  description: `Calls arrive in one process at seeded random times, faster than they can be served. Redis has a round trip of
${ROUND_TRIP_MS} ms and a hold lasts ${HOLD_MS} ms, so with two round trips for each turn, the capacity is ${TURNS_PER_SECOND} grants a second for a
lock or for each permit. A library that overlaps those round trips can exceed it. Each call gives up after ${LIMIT_MS} ms, through
\`waitTime\` (\`acquireTimeout\` in redis-semaphore) or through \`AbortSignal.timeout\`.

At first, another process holds the lock or all permits for longer than that limit. Grants are counted for 15 s, from one
limit after its release. The wait is that of the served calls. Commands are those that the overloaded process sent to Redis
in the whole run, for each of its grants.`,
  workloads: [false, true].flatMap((hasSignal) => [
    workload('one lock, 10 times its capacity', { places: 1, factor: 10, hasSignal }),
    workload('ten permits, twice their capacity', { places: 10, factor: 2, hasSignal }),
  ]),
}
