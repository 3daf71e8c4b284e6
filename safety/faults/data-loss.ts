/** Faults that remove data from running Redis servers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { redisAdmins } from '../topologies/admin/redis.js'
import {
  evictRandomKeys,
  flushAll,
  removalContextForRedLockServer,
  type RemovalContext,
} from './key-removal.js'
import { REMOVAL_FAULT_NAMES } from '../checks/causes.js'
import type { Fault, FaultContext } from './fault.js'

const flush: Fault = {
  name: REMOVAL_FAULT_NAMES.flush,
  on: 'all',
  inject: async (context) => {
    for (const { port, removal } of await chooseLossTargets(context)) await flushAll(port, removal)
  },
}

const evict: Fault = {
  name: REMOVAL_FAULT_NAMES.evict,
  on: 'all',
  inject: async (context) => {
    for (let round = 0; round < 3; round++) {
      for (const { port, removal } of await chooseLossTargets(context)) await evictRandomKeys(port, removal)
      await sleep(context.random.between(50, 400))
    }
  },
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
