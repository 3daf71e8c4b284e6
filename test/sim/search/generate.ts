/**
 * Derives a scenario from a seed. Each seed enables only a few objects, variations and faults ("swarm testing"): a run
 * with everything enabled would spend its time recovering, and never reach the states that one of them needs.
 */
import { Random } from '../../../safety/random.js'
import {
  isSingleLock,
  NETWORK_FAULTS,
  OBJECT_KINDS,
  PREEMPTIBLE_LOCKS,
  PROCESS_FAULTS,
  VARIATIONS,
  VERSIONS,
  type Caller,
  type Fault,
  type FaultKind,
  type ObjectKind,
  type ProcessSpec,
  type Scenario,
  type StoreName,
} from './scenario.js'

const LOAD_PATTERNS = {
  busy: { holdMs: [5, 40], pauseMs: [0, 5] },
  steady: { holdMs: [50, 150], pauseMs: [0, 1] },
  brief: { holdMs: [1, 10], pauseMs: [100, 1_500] },
  occasional: { holdMs: [20, 300], pauseMs: [300, 3_000] },
  slow: { holdMs: [300, 3_000], pauseMs: [0, 300] },
  long: { holdMs: [5_000, 15_000], pauseMs: [0, 500] },
  scheduled: { holdMs: [1, 20], pauseMs: [0, 10], everyMs: 3_500 },
  impatient: { holdMs: [1, 30], pauseMs: [50, 600], waitTimes: [0] },
  hurried: { holdMs: [5, 100], pauseMs: [20, 300], waitTimes: [300, 900], overlapsCalls: true },
  requests: { holdMs: [5, 100], pauseMs: [200, 600], waitTimes: [6_000], overlapsCalls: true },
} satisfies Record<string, Omit<Caller, 'object'>>

/** The objects with the most code and options are picked most often. */
const WEIGHTED_KINDS: readonly ObjectKind[] = [
  ...OBJECT_KINDS,
  ...(['lock', 'lock', 'lock', 'readWriteLock', 'readWriteLock', 'fencedLock', 'permitSemaphore'] as const),
]

const WEIGHTED_STORES: readonly StoreName[] = ['memory', 'memory', 'redis', 'redis', 'redis', 'postgres']

/** CI depends on the workloads of the seeds up to this one, so they get release requests only on demand. */
const LAST_FIXED_SEED = 10_000

/** Databases have no `watch`, and only one PostgreSQL server is started. */
function supports(store: StoreName, object: ObjectKind | undefined): boolean {
  return store !== 'postgres' || (object !== 'watch' && object !== 'redLock')
}

/** Fixes choices that the seed would otherwise make. */
export interface Focus {
  readonly store?: StoreName | undefined
  readonly object?: ObjectKind | undefined
  /** Adds release requests. */
  readonly requests?: boolean | undefined
}

export function generateScenario(seed: number, focus: Focus = {}): Scenario {
  const random = new Random(`scenario ${seed}`)
  const some = <T>(items: readonly T[], most: number): T[] =>
    random.shuffled(items).slice(0, random.between(1, most))

  const randomStore = random.pick(WEIGHTED_STORES.filter((name) => supports(name, focus.object)))
  const store = focus.store ?? randomStore
  if (!supports(store, focus.object)) throw new RangeError(`${focus.object} is not simulated on ${store}`)
  const kinds = some(
    WEIGHTED_KINDS.filter((kind) => supports(store, kind)),
    2,
  )
  const requestRandom = new Random(`release requests ${seed}`)
  const hasReleaseRequests = focus.requests === true || (seed > LAST_FIXED_SEED && requestRandom.chance(0.25))
  const onlyObject =
    focus.object ?? (focus.requests === true ? requestRandom.pick(PREEMPTIBLE_LOCKS) : undefined)
  const objects = onlyObject === undefined ? kinds : [onlyObject]
  const chances = Object.fromEntries(VARIATIONS.map((name) => [name, random.pick([0, 0, 0, 0.1, 0.5])]))
  const waitTimes = random.pick([[Infinity], [Infinity], [Infinity, 0, 400, 2_000]])
  const durationMs = random.pick([4_000, 8_000, 16_000])
  const clockDrift = random.pick([0.01, 0.01, 0.05])
  const hasFaults = random.chance(0.6)
  const hasOldVersions = random.chance(0.2)
  const hasBadClocks = hasFaults && store !== 'memory' && random.chance(0.5)
  const callerTypes = Array.from({ length: random.between(1, 4) }, (): Caller => ({
    object: random.pick(objects),
    isLarge: random.chance(0.4),
    waitTimes,
    chances,
    ...random.pick(Object.values(LOAD_PATTERNS)),
  }))

  const processes = Array.from({ length: random.between(2, 4) }, (): ProcessSpec => ({
    callers: Array.from({ length: random.between(1, 3) }, () => random.pick(callerTypes)),
    ...(hasOldVersions && random.chance(0.5) && { version: random.pick(VERSIONS) }),
    client: random.pick(['ioredis 5', 'ioredis 6', 'node-redis 5', 'node-redis 6'] as const),
    latencyMs: random.pick(store === 'postgres' ? [0.1, 1, 4] : [0.1, 1, 4, 15]),
    ...(hasBadClocks && {
      clockRate: 1 + clockDrift * random.pick([-1, 0, 1]),
      clockOffsetMs: random.pick([-200, 0, 200]),
    }),
  }))

  // A forced release is the only fault of its run, so that the holder must notice it at its next renewal.
  const faultKinds: FaultKind[] =
    objects.some(isSingleLock) && random.chance(0.15)
      ? ['force release']
      : some([...PROCESS_FAULTS, ...(store === 'memory' ? [] : NETWORK_FAULTS)], 3)
  const faults = Array.from({ length: hasFaults ? random.between(1, 8) : 0 }, (): Fault => ({
    kind: random.pick(faultKinds),
    process: random.between(0, processes.length - 1),
    atMs: random.between(0, durationMs),
    durationMs: random.between(100, random.pick([1_000, 4_000, 12_000])),
  }))

  const options = {
    lockWatchdogTimeout: random.pick([1_500, 3_000, 3_000, 30_000]),
    commandTimeout: random.pick([1_000, 3_000]),
    clockDrift,
    handOff: random.chance(0.8),
    nesting: random.pick(['context', 'within'] as const),
  }
  // A long hold beside short ones is what makes waiters reserve, give way and time out.
  if (random.chance(0.2))
    processes.push({ callers: [{ object: random.pick(objects), ...LOAD_PATTERNS.long }] })
  faults.sort((a, b) => a.atMs - b.atMs)
  return { seed, store, durationMs, options, processes, faults, hasReleaseRequests }
}
