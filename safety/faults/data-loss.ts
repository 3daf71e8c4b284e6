/** Faults that remove data from running Redis servers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { redisAdmins } from '../topologies/admin/redis.ts'
import {
  evictRandomKeys,
  flushAll,
  removalContextForRedLockServer,
  stopEvictions,
  type RemovalContext,
} from './key-removal.ts'
import { REMOVAL_FAULT_NAMES } from '../checks/causes.ts'
import { READING_TTL_MS } from '../checks/lost-locks.ts'
import { now } from '../history/journal.ts'
import type { Fault, FaultContext } from './fault.ts'

const flush: Fault = {
  name: REMOVAL_FAULT_NAMES.flush,
  on: 'all',
  inject: async (context) => {
    for (const { port, removal } of await chooseLossTargets(context)) await flushAll(port, removal)
  },
}

/** Twice as long as a process may take to notice evictions. */
const EVICTION_MS = 3_000
/** A round evicts nothing if the server frees its buffers just then. */
const MAX_MISSES = 20

const evict: Fault = {
  name: REMOVAL_FAULT_NAMES.evict,
  on: 'all',
  inject: async (context, victim) => {
    const targets = await chooseLossTargets(context)
    await Promise.all(targets.map((target) => keepEvicting(target, context)))
    // Each process refuses grants until its next reading.
    await sleep(READING_TTL_MS)
    // Of a red lock's servers, only the first has other keys.
    if (targets.some(({ removal }) => removal.slots?.length !== 0)) await victim.holdIdleLease()
  },
}

async function keepEvicting({ port, removal }: LossTarget, { random, record }: FaultContext): Promise<void> {
  const evictedAt: number[] = []
  // The time counts from the first eviction to the last, however long a busy machine takes for a round.
  const spanMs = (): number => (evictedAt.at(-1) ?? 0) - (evictedAt[0] ?? 0)
  for (let misses = 0; spanMs() < EVICTION_MS;) {
    await sleep(random.between(100, 400))
    if (await evictRandomKeys(port, removal)) evictedAt.push(now())
    else if (++misses === MAX_MISSES) throw new Error(`the server on port ${String(port)} evicts no keys`)
  }
  record({ is: 'evicting', from: Math.min(...evictedAt), slots: removal.slots }, evictedAt.at(-1))
  await stopEvictions(port)
}

interface LossTarget {
  readonly port: number
  readonly removal: RemovalContext
}

/**
 * Returns the servers that are to lose data, each with the locks stored on it. The `masters` topology loses
 * data on only one random server.
 */
async function chooseLossTargets(context: FaultContext): Promise<readonly LossTarget[]> {
  const { topology, specs, random } = context
  const primaries = redisAdmins(await topology.primaries())
  if (topology.name === 'masters') {
    const { port } = random.pick(primaries)
    return [{ port, removal: removalContextForRedLockServer(context, port) }]
  }
  const routing = await topology.routing()
  const targets: LossTarget[] = []
  for (const admin of primaries) {
    const serverSpecs = specs.filter(({ name }) => routing?.adminFor(name) === admin)
    const slots = topology.name === 'cluster' ? await topology.slotsOf(admin) : undefined
    if (serverSpecs.length > 0)
      targets.push({ port: admin.port, removal: { ...context, specs: serverSpecs, slots } })
  }
  return targets
}

/** The data-loss faults for all Redis topologies. */
export const DATA_LOSS_FAULTS = { flush, evict } as const satisfies Readonly<Record<string, Fault>>
