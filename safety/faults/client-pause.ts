/** The `CLIENT PAUSE` fault for Redis topologies. */
import { setTimeout as sleep } from 'node:timers/promises'
import { redisAdmins } from '../topologies/admin/redis.ts'
import { topologyFault, faultDurationMs, type Fault, type FaultContext } from './fault.ts'
import type { TopologyName } from '../topologies/topology.ts'
import type { AnyTopology } from '../topologies/plans.ts'

/**
 * Returns a fault that pauses all client commands, or only writes. The fault ends when the pause is over and
 * the optional `afterPause` callback has resolved.
 */
export function pauseClients<N extends TopologyName>(
  topology: N,
  pauseMode: 'ALL' | 'WRITE',
  afterPause?: (topology: Extract<AnyTopology, { readonly name: N }>, context: FaultContext) => Promise<void>,
): Fault {
  return topologyFault(topology, `CLIENT PAUSE ${pauseMode}`, async (runningTopology, context) => {
    const pauseMs = faultDurationMs(context)
    const admins = redisAdmins(await runningTopology.primaries())
    await Promise.all(admins.map((admin) => admin.sendWithRetry('CLIENT', 'PAUSE', pauseMs, pauseMode)))
    await sleep(pauseMs)
    await afterPause?.(runningTopology, context)
  })
}
