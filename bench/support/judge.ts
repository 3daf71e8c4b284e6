/** Judges the notes of callers that took turns on locks, all of them on one clock. */
import { prove } from './proofs.mjs'
import { quantile } from './statistics.js'

export interface ContestOptions {
  readonly processes: number
  /** How many callers each process has for each lock. */
  readonly callers: number
  readonly locks: number
  readonly sliceMs: number
  readonly holdMs: number
  /** How long a caller stays away after its release. */
  readonly restMs: number
  /** How long they run before anything counts. */
  readonly warmUpMs?: number
}

/** What a process noted. The lists go in parallel. */
export interface Notes {
  readonly caller: Float64Array
  readonly asked: Float64Array
  readonly entered: Float64Array
  readonly left: Float64Array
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
  /** Grants per second, and those of them that went to another caller than the last one. */
  readonly granted: number
  readonly changed: number
  /** Grants per second that went to another process than the last one. */
  readonly crossed: number
  readonly waits: { readonly p50: number; readonly p99: number; readonly max: number }
  /** Grants of each caller and of each process. */
  readonly perCaller: readonly number[]
  readonly perProcess: readonly number[]
  /** What the clients sent for each grant, and what the server executed, the inside of scripts included. */
  readonly sent: number
  readonly executed: number
  /** From the beginning of a release until a caller of another process that waited is inside, each. */
  readonly handOvers: readonly number[]
  /** The most callers that were inside one lock at once. */
  readonly maxInside: number
  /** Callers that did not come in again, long after everybody else had ended. */
  readonly stuck: number
  /** Processor time of clients and server for each grant. */
  readonly cpuMs: number
  readonly serverMicros: number
}

export interface Circumstances extends ContestOptions {
  readonly from: number
  readonly to: number
  readonly commands: number
  readonly micros: number
}

/** A caller counts as waiting if it asked at least this part of a hold before the release: it is asleep by then. */
const MIN_WAIT = 0.2
/** A stalled process can come late now and then. */
const MIN_WAITING_SHARE = 0.8

/** Throws if more callers were inside than the object allows. */
export function proveExclusion({ maxInside }: Contest, holders = 1): void {
  prove(maxInside <= holders, `at most ${holders} should be inside at once, but ${maxInside} were`)
}

/** Throws unless the lock went to other processes, and their callers had waited for it. */
export function proveWaiting({ crossed, handOvers }: Contest, sliceMs: number): void {
  const grants = Math.round((crossed * sliceMs) / 1_000)
  prove(
    grants > 0 && handOvers.length >= grants * MIN_WAITING_SHARE,
    `callers should wait for the release, but only ${handOvers.length} of ${grants} from another process did`,
  )
}

/** What came of a contest. */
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
  // A wait that the end cut short counts for as long as it had lasted.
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

/** Goes through the grants of one lock in their order. */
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
