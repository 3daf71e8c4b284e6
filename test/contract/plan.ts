/**
 * Assigns a topology to each pair of object and Redis client. `plan.test.ts` checks that every pair is
 * covered.
 */
import type { Run } from './bindings.ts'
import type { Depth } from './harness.ts'

/** The Redis topologies. `secure` has a restricted user, and on real time also TLS. */
export const TOPOLOGY_NAMES = ['single', 'replicas', 'sentinel', 'cluster', 'secure'] as const

export type TopologyName = (typeof TOPOLOGY_NAMES)[number]

const EVERYWHERE = TOPOLOGY_NAMES
/** A pool connects to a single server. */
const ONE_SERVER = ['single', 'replicas', 'secure'] as const
/** For clients without Sentinel support. */
const NO_SENTINEL = ['single', 'replicas', 'cluster', 'secure'] as const

/** The topologies that each client supports. */
export const REACH = {
  'ioredis 5': EVERYWHERE,
  'ioredis 6': EVERYWHERE,
  'node-redis 5': EVERYWHERE,
  'node-redis 6': EVERYWHERE,
  'node-redis 5 pool': ONE_SERVER,
  'node-redis 6 pool': ONE_SERVER,
  'valkey-glide 2': NO_SENTINEL,
} as const satisfies Readonly<Record<string, readonly TopologyName[]>>

/** A client library and major version, or its pooled variant. */
export type ClientName = keyof typeof REACH

/** All client names, in the column order of {@link PLAN}. */
export const CLIENT_NAMES = Object.keys(REACH) as readonly ClientName[]

/** The objects that have a contract suite. */
export const OBJECT_NAMES = [
  'lock',
  'mutex',
  'read-write',
  'fair',
  'fenced',
  'leader',
  'single-flight',
  'spin',
  'permits',
  'group',
  'multi-lock',
  'watch',
  'semaphore',
  'latch',
  'once',
] as const

export type ObjectName = (typeof OBJECT_NAMES)[number]

/**
 * The topology on which each client runs each object, in the order of {@link CLIENT_NAMES}. The table contains every
 * pair of object, client and topology. `npm run test:clients` runs whole columns; the other runs take the cells chosen below.
 */
export const PLAN: Readonly<Record<ObjectName, readonly TopologyName[]>> = {
  lock: ['single', 'replicas', 'sentinel', 'cluster', 'replicas', 'secure', 'cluster'],
  mutex: ['replicas', 'sentinel', 'cluster', 'secure', 'secure', 'single', 'cluster'],
  'read-write': ['cluster', 'secure', 'secure', 'sentinel', 'single', 'replicas', 'replicas'],
  fair: ['cluster', 'secure', 'single', 'sentinel', 'secure', 'replicas', 'cluster'],
  fenced: ['secure', 'single', 'sentinel', 'cluster', 'single', 'replicas', 'secure'],
  leader: ['cluster', 'sentinel', 'replicas', 'single', 'single', 'secure', 'secure'],
  'single-flight': ['replicas', 'single', 'sentinel', 'cluster', 'single', 'secure', 'secure'],
  spin: ['sentinel', 'cluster', 'replicas', 'secure', 'replicas', 'single', 'single'],
  permits: ['cluster', 'sentinel', 'replicas', 'single', 'single', 'secure', 'cluster'],
  group: ['single', 'secure', 'cluster', 'sentinel', 'secure', 'replicas', 'cluster'],
  'multi-lock': ['secure', 'cluster', 'sentinel', 'replicas', 'replicas', 'single', 'cluster'],
  watch: ['cluster', 'replicas', 'secure', 'sentinel', 'secure', 'single', 'single'],
  semaphore: ['sentinel', 'replicas', 'cluster', 'single', 'replicas', 'secure', 'single'],
  latch: ['cluster', 'sentinel', 'single', 'replicas', 'single', 'secure', 'secure'],
  once: ['single', 'cluster', 'sentinel', 'replicas', 'single', 'secure', 'secure'],
}

/** The client that runs each object in the integration tests. */
export const SAMPLE: Readonly<Record<ObjectName, ClientName>> = {
  lock: 'ioredis 6',
  mutex: 'node-redis 6',
  'read-write': 'ioredis 5',
  fair: 'node-redis 6',
  fenced: 'ioredis 6',
  leader: 'node-redis 5',
  'single-flight': 'ioredis 5',
  spin: 'valkey-glide 2',
  permits: 'node-redis 5 pool',
  group: 'node-redis 6 pool',
  'multi-lock': 'valkey-glide 2',
  watch: 'node-redis 6 pool',
  semaphore: 'ioredis 5',
  latch: 'node-redis 5',
  once: 'ioredis 6',
}

/**
 * The further clients that run each object, most of them in the deep run. Together with
 * {@link SAMPLE}, every object runs on each library, on a cluster, with replicas and as a restricted user, and every
 * client runs on each topology that it supports.
 */
export const FURTHER_CLIENTS: Readonly<Record<ObjectName, readonly ClientName[]>> = {
  lock: ['ioredis 5', 'node-redis 6 pool', 'valkey-glide 2'],
  mutex: ['ioredis 5', 'valkey-glide 2'],
  'read-write': ['node-redis 5', 'valkey-glide 2'],
  fair: ['ioredis 6', 'valkey-glide 2'],
  fenced: ['node-redis 5', 'node-redis 6', 'valkey-glide 2'],
  leader: ['ioredis 5', 'valkey-glide 2'],
  'single-flight': ['node-redis 6', 'valkey-glide 2'],
  spin: ['node-redis 6', 'ioredis 6', 'node-redis 5 pool'],
  permits: ['ioredis 6', 'node-redis 6 pool', 'valkey-glide 2'],
  group: ['ioredis 6', 'valkey-glide 2'],
  'multi-lock': ['ioredis 5', 'node-redis 6'],
  // Short suites that reach client-specific code, so they run on every client.
  watch: CLIENT_NAMES.filter((name) => name !== SAMPLE.watch),
  semaphore: CLIENT_NAMES.filter((name) => name !== SAMPLE.semaphore),
  latch: ['ioredis 5', 'node-redis 6', 'valkey-glide 2'],
  once: ['node-redis 6', 'valkey-glide 2'],
}

/** valkey-glide does its I/O in native code, so it runs on real time and omits the tests that depend on timing. */
export function canBeSimulated(client: ClientName): boolean {
  return client !== 'valkey-glide 2'
}

/** Returns the client that runs every test of an object in the gate. */
function completeClientOf(object: ObjectName): ClientName | undefined {
  return [SAMPLE[object], ...FURTHER_CLIENTS[object]].find(canBeSimulated)
}

/** Returns the run that has this cell of {@link PLAN}, or undefined if only the long runs have it. */
export function runOf(object: ObjectName, client: ClientName): Run | undefined {
  if (client === SAMPLE[object]) return 'integration'
  if (client === completeClientOf(object)) return 'full'
  return FURTHER_CLIENTS[object].includes(client) ? 'deep' : undefined
}

/** The plain lock runs its complete suite on every client, and each other object on one. */
export function depthOf(object: ObjectName, client: ClientName): Depth {
  return object === 'lock' || client === completeClientOf(object) ? 'complete' : 'store'
}
