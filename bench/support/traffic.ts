/** Plans the calls of the traffic benchmark, and analyses what became of them. Times are in ms from the start. */
import { createRandomGenerator, sum } from './statistics.ts'
import { verify } from './verify.mjs'

/** The settings of a table, each of which `--set` can replace. */
export const DEFAULT_TRAFFIC = {
  /** Names in `TRAFFIC_STORES`, separated by commas. */
  stores: 'Redis',
  /** Settings of contenders/holdfast-traffic.mjs, or `peers` for the other semaphores on Redis. */
  objects: 'lock',
  processes: 1,
  /** Added to each round trip. */
  delayMs: 0,
  /** Calls per second that arrive at random times, for `seconds`. */
  rate: 0,
  seconds: 8,
  /** Multiplies the rate from second 1 to second 4. */
  surge: 1,
  waitMs: 2_000,
  /** Calls that are made at the start. If there is a rate too, they are only its background. */
  burst: 0,
  burstWaitMs: Infinity,
  /** How many calls of the burst a process runs at a time. A limit makes the burst a closed loop. */
  callers: Infinity,
  /** The mean. Holds last from half to one and a half times as long. */
  holdMs: 0,
  /** How many names the calls share. With 0, each call has its own. */
  names: 0,
  /** The exponent of Zipf's distribution of the names. With 0, they are equally popular. */
  skew: 0,
  permits: 20,
  /** One call in this many takes the write lock instead of `readLock`. With 0, none does. */
  writeEvery: 0,
  /** How many holds of the most popular name another process keeps throughout. */
  stuck: 0,
  /** A call is unfinished if it has not ended this long after its process's last arrival. */
  drainMs: 60_000,
  seed: 1,
}

export type Traffic = Readonly<typeof DEFAULT_TRAFFIC>

export interface Call {
  readonly process: number
  /** 0 for the calls of the burst. */
  readonly at: number
  /** Name 0 is the most popular. */
  readonly names: readonly number[]
  readonly holdMs: number
  readonly waitMs: number
  readonly isWrite?: boolean
  /** Whether `waitMs` is the timeout of a signal. */
  readonly hasSignal?: boolean
}

export interface Outcome extends Call {
  readonly grantedAt?: number
  /** When the release began. */
  readonly releasedAt?: number
  readonly endedAt?: number
  readonly error?: string
}

export interface TrafficSummary {
  readonly served: number
  /** One for each failed call. */
  readonly errors: readonly string[]
  readonly unfinished: number
  /** A call without a grant counts until it failed, or until the run ended. */
  readonly waits: readonly number[]
  readonly lastFailureAt: number
  /** The share of the available permits that was held while calls arrived. */
  readonly utilisation: number
}

/** Applies assignments such as `rate=56`. */
export function applySettings<Settings extends Record<string, string | number>>(
  defaults: Settings,
  assignments: readonly string[],
): Settings {
  const settings: Record<string, string | number> = { ...defaults }
  for (const assignment of assignments) {
    const [name = '', text = ''] = assignment.split('=')
    const isNumber = typeof settings[name] === 'number'
    if (!Object.hasOwn(settings, name))
      throw new Error(`--set ${assignment}: expected one of ${Object.keys(settings).join(', ')}`)
    if (text === '' || (isNumber && !(Number(text) >= 0)))
      throw new Error(`--set ${assignment}: expected a value such as ${settings[name]}`)
    settings[name] = isNumber ? Number(text) : text
  }
  return { ...defaults, ...settings }
}

/** Returns the calls in order of arrival. They depend only on the arguments. */
export function planCalls(traffic: Traffic, namesPerCall: number): readonly Call[] {
  verify(traffic.names === 0 || traffic.names >= namesPerCall, `a call needs ${namesPerCall} names`)
  const random = createRandomGenerator(traffic.seed)
  let totalWeight = 0
  const bounds = Array.from({ length: traffic.names }, (_, i) => (totalWeight += (i + 1) ** -traffic.skew))
  let lastName = 0
  const drawName = (): number => {
    const point = random() * totalWeight
    return traffic.names === 0 ? ++lastName : bounds.findIndex((bound) => bound >= point)
  }
  const drawCall = (at: number, waitMs: number): Call => {
    const names = new Set<number>()
    while (names.size < namesPerCall) names.add(drawName())
    const holdMs = Math.round(traffic.holdMs * (0.5 + random()))
    return { process: Math.floor(random() * traffic.processes), at, names: [...names], holdMs, waitMs }
  }
  const drawGapMs = (at: number): number =>
    (-1_000 * Math.log(random())) / (traffic.rate * (at >= 1_000 && at < 4_000 ? traffic.surge : 1))
  const calls = Array.from({ length: traffic.burst }, () => drawCall(0, traffic.burstWaitMs))
  for (let at = drawGapMs(0); at < traffic.seconds * 1_000; at += drawGapMs(at))
    calls.push(drawCall(at, traffic.waitMs))
  return calls.map((call, i) => ((i + 1) % traffic.writeEvery === 0 ? { ...call, isWrite: true } : call))
}

/** Throws if a name had more than `limit` holders at once, including the stuck ones, or a writer was not alone. */
export function verifyLimit(outcomes: readonly Outcome[], { stuck }: Traffic, limit: number): void {
  const changes = outcomes.flatMap(({ names, grantedAt, releasedAt, isWrite = false }) =>
    grantedAt === undefined || releasedAt === undefined
      ? []
      : [
          { names, at: grantedAt, by: 1, isWrite },
          { names, at: releasedAt, by: -1, isWrite },
        ],
  )
  const holdersByName = new Map([[0, stuck]])
  const writtenNames = new Set<number>()
  for (const { names, by, isWrite } of changes.sort((a, b) => a.at - b.at))
    for (const name of names) {
      const holders = (holdersByName.get(name) ?? 0) + by
      verify(holders <= limit, `expected at most ${limit} simultaneous holders, but found ${holders}`)
      if (isWrite) writtenNames.add(name)
      verify(holders <= 1 || !writtenNames.has(name), 'a writer should be the only holder')
      if (holders === 0) writtenNames.delete(name)
      holdersByName.set(name, holders)
    }
}

/** Leaves out a burst in the background, and the calls that need the stuck one of several names. */
export function summarise(outcomes: readonly Outcome[], traffic: Traffic, endAt: number): TrafficSummary {
  const hasStuckName = traffic.stuck > 0 && traffic.names > 1
  const calls = outcomes
    .filter(({ at }) => at > 0 || traffic.rate === 0)
    .filter(({ names }) => !(hasStuckName && names.includes(0)))
  const failed = calls.filter(({ error }) => error !== undefined)
  const unfinished = calls.filter(({ endedAt }) => endedAt === undefined).length
  const spanMs = traffic.rate > 0 ? traffic.seconds * 1_000 : endAt
  const heldMs = calls.map(
    ({ grantedAt = spanMs, releasedAt = spanMs }) =>
      Math.min(releasedAt, spanMs) - Math.min(grantedAt, spanMs),
  )
  return {
    served: calls.length - failed.length - unfinished,
    errors: failed.flatMap(({ error }) => error ?? []),
    unfinished,
    waits: calls.map(({ at, grantedAt, endedAt }) => (grantedAt ?? endedAt ?? endAt) - at),
    lastFailureAt: failed.reduce((last, { endedAt = 0 }) => Math.max(last, endedAt), 0),
    utilisation: sum(heldMs) / spanMs / (traffic.permits - traffic.stuck),
  }
}
