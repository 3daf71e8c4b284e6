/** Analyses the timelines of callers that contended for locks. All timestamps come from one clock. */
import { prove } from './proofs.mjs'
import { quantile } from './statistics.js'

export interface ContestOptions {
  readonly processes: number
  /** How many callers each process has for each lock. */
  readonly callers: number
  readonly locks: number
  readonly sliceMs: number
  readonly holdMs: number
  /** How long a caller pauses after each release. */
  readonly restMs: number
  /** How long the callers run before the measurement starts. */
  readonly warmUpMs?: number
}

/** The timestamps that one process recorded. The four typed arrays have one element per grant. */
export interface Notes {
  readonly caller: Float64Array
  readonly asked: Float64Array
  readonly entered: Float64Array
  readonly left: Float64Array
  /** The request times of callers that were still waiting at the end. */
  readonly waitingSince: readonly number[]
  readonly sent: number
  readonly cpuMs: number
}

interface Grant {
  readonly process: number
  readonly caller: string
  readonly asked: number
  readonly entered: number
  readonly left: number
}

export interface Contest {
  /** Grants per second. */
  readonly granted: number
  /** Grants per second that went to a different caller than the previous grant. */
  readonly changed: number
  /** Grants per second that went to a different process than the previous grant. */
  readonly crossed: number
  readonly waits: { readonly p50: number; readonly p99: number; readonly max: number }
  /** The number of grants of each caller. */
  readonly perCaller: readonly number[]
  readonly perProcess: readonly number[]
  /** Commands that the clients sent, per grant. */
  readonly sent: number
  /** Commands that the server executed, per grant, including those inside scripts. */
  readonly executed: number
  /**
   * Hand-over latencies in ms, from the start of a release until a waiter in another process holds the lock.
   */
  readonly handOvers: readonly number[]
  /** The highest number of simultaneous holders of one lock. */
  readonly maxInside: number
  /** The number of callers that were still waiting when the drain timeout expired. */
  readonly stuck: number
  /** Client CPU time per grant. */
  readonly cpuMs: number
  /** Server CPU time per grant. */
  readonly serverMicros: number
}

/** A round's options, its measured interval, and the server's command count and CPU time. */
export interface Circumstances extends ContestOptions {
  readonly from: number
  readonly to: number
  readonly commands: number
  readonly micros: number
}

/** A caller counts as a waiter if its request preceded the release by this fraction of the hold time. */
const MIN_WAIT = 0.2
/** The share of cross-process grants that must go to waiters. It is below 1 because a process can stall. */
const MIN_WAITING_SHARE = 0.8

/** Throws if the object had more simultaneous holders than it allows. */
export function proveExclusion({ maxInside }: Contest, holders = 1): void {
  prove(maxInside <= holders, `expected at most ${holders} simultaneous holders, but found ${maxInside}`)
}

/** Throws unless the lock moved between processes, mostly to callers that were already waiting. */
export function proveWaiting({ crossed, handOvers }: Contest, sliceMs: number): void {
  const grants = Math.round((crossed * sliceMs) / 1_000)
  prove(
    grants > 0 && handOvers.length >= grants * MIN_WAITING_SHARE,
    `only ${handOvers.length} of ${grants} cross-process grants went to a caller that was already waiting`,
  )
}

/** Computes throughput, latency and fairness from the timelines of all processes. */
export function judge(notes: readonly Notes[], circumstances: Circumstances): Contest {
  const { from, to, commands, micros, callers, locks, sliceMs } = circumstances
  const all = notes.flatMap(grantsOf)
  const turns = Array.from({ length: locks }, (_, lock) => {
    const ofLock = all.filter(({ caller }) => lockOf(caller, callers) === lock)
    return follow(
      ofLock.sort((a, b) => a.entered - b.entered),
      circumstances,
    )
  })
  const counted = all.filter(({ entered }) => entered >= from && entered < to)
  // A wait that outlasts the round counts up to the end of the round.
  const waits = [
    ...counted.map(({ asked, entered }) => entered - asked),
    ...all.filter(({ asked, entered }) => asked < to && entered >= to).map(({ asked }) => to - asked),
    ...notes.flatMap(({ waitingSince }) => waitingSince.map((since) => to - since)),
  ]
  const perSecond = 1_000 / sliceMs
  const sum = (of: (turn: Turns) => number): number => turns.reduce((total, turn) => total + of(turn), 0)
  return {
    granted: counted.length * perSecond,
    changed: sum(({ changed }) => changed) * perSecond,
    crossed: sum(({ crossed }) => crossed) * perSecond,
    waits: { p50: quantile(waits, 0.5), p99: quantile(waits, 0.99), max: quantile(waits, 1) },
    ...shares(counted, circumstances),
    sent: notes.reduce((total, { sent }) => total + sent, 0) / all.length,
    executed: commands / all.length,
    handOvers: turns.flatMap(({ handOvers }) => handOvers),
    maxInside: Math.max(...turns.map(({ maxInside }) => maxInside)),
    stuck: notes.reduce((total, { waitingSince }) => total + waitingSince.length, 0),
    cpuMs: notes.reduce((total, { cpuMs }) => total + cpuMs, 0) / all.length,
    serverMicros: micros / counted.length,
  }
}

function grantsOf({ caller, asked, entered, left }: Notes, process: number): Grant[] {
  return Array.from(caller, (place, i) => ({
    process,
    caller: `${process}:${place}`,
    asked: asked[i] ?? NaN,
    entered: entered[i] ?? NaN,
    left: left[i] ?? NaN,
  }))
}

function lockOf(caller: string, callers: number): number {
  return Math.floor(Number(caller.slice(caller.indexOf(':') + 1)) / callers)
}

interface Turns {
  readonly changed: number
  readonly crossed: number
  readonly maxInside: number
  readonly handOvers: readonly number[]
}

/** Analyses the grants of one lock, which must be sorted by time. */
function follow(grants: readonly Grant[], { from, to, holdMs }: Circumstances): Turns {
  let [changed, crossed, maxInside] = [0, 0, 0]
  const handOvers: number[] = []
  let inside: readonly Grant[] = []
  for (const grant of grants) {
    const last = inside.at(-1)
    inside = [...inside.filter(({ left }) => left > grant.entered), grant]
    maxInside = Math.max(maxInside, inside.length)
    if (last === undefined || grant.entered < from || grant.entered >= to) continue
    if (grant.caller !== last.caller) changed += 1
    if (grant.process === last.process) continue
    crossed += 1
    if (grant.asked < last.left - holdMs * MIN_WAIT) handOvers.push(grant.entered - last.left)
  }
  return { changed, crossed, maxInside, handOvers }
}

function shares(
  grants: readonly Grant[],
  { processes, callers, locks }: ContestOptions,
): Pick<Contest, 'perCaller' | 'perProcess'> {
  const counts = new Map<string, number>()
  for (const { caller } of grants) counts.set(caller, (counts.get(caller) ?? 0) + 1)
  const places = Array.from({ length: callers * locks }, (_, place) => place)
  const perProcess = Array.from({ length: processes }, (_, process) =>
    places.map((place) => counts.get(`${process}:${place}`) ?? 0),
  )
  return {
    perCaller: perProcess.flat(),
    perProcess: perProcess.map((list) => list.reduce((total, count) => total + count, 0)),
  }
}
