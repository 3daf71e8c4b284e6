/**
 * Faults for PostgreSQL with a synchronous standby. None of these faults may lead to two holders or a
 * repeated token. A failover may lose only releases, because releases do not wait for the standby.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Interruption } from '../../test/support/databases/replicated.ts'
import { now } from '../history/journal.ts'
import { REPLICATION_LAG_MS } from '../checks/causes.ts'
import {
  topologyFault,
  longFaultDurationMs,
  faultDurationMs,
  type Fault,
  type FaultContext,
} from './fault.ts'
import type { StandbyTopology } from '../topologies/standby.ts'

/**
 * The maximum age of an asynchronous commit that the standby has not received. PostgreSQL sends a commit
 * after flushing it, which takes up to three `wal_writer_delay` periods.
 */
const MAX_UNREPLICATED_AGE_MS = 600 + REPLICATION_LAG_MS

function standbyFault(
  name: string,
  inject: (topology: StandbyTopology, context: FaultContext) => Promise<void>,
): Fault {
  return topologyFault('postgres-standby', name, inject)
}

const cutOffStandby = standbyFault('standby cut off', async ({ database }, context) => {
  database.cut()
  await sleep(faultDurationMs(context))
  await database.heal()
})

const cancelledWaits = standbyFault(
  'standby cut off, waiting commits cancelled',
  async ({ database }, context) => {
    database.cut()
    await database.interruptDuring('cancel', sleep(longFaultDurationMs(context)))
    await database.heal()
  },
)

const failover = standbyFault('primary killed, standby promoted', (topology, context) =>
  replacePrimary(topology, context, now()),
)

/**
 * Returns a fault that cuts off the standby, interrupts the commits that wait for it, and then fails over.
 * The interrupted commits are visible on the old primary, but the standby never receives them.
 */
function interruptedCommitsFault(interruption: Interruption, name: string): Fault {
  return standbyFault(name, async (topology, context) => {
    const cutAt = now()
    topology.database.cut()
    await topology.database.interruptDuring(interruption, sleep(faultDurationMs(context)))
    await replacePrimary(topology, context, cutAt)
  })
}

async function replacePrimary(
  topology: StandbyTopology,
  { workers, record }: FaultContext,
  cutAt: number,
): Promise<void> {
  await topology.server.stop()
  await topology.promote()
  record({ is: 'rolled-back', from: cutAt - MAX_UNREPLICATED_AGE_MS, why: 'releases' })
  for (const { network } of workers) network.retarget(topology.server.port)
}

/**
 * Promotes the standby and moves one worker to it. The other workers stay on the old primary, which keeps
 * committing locally.
 */
const splitBrain = standbyFault(
  'standby promoted while the primary still runs',
  async (topology, context) => {
    const { database, server: oldPrimary } = topology
    const { workers, random, record } = context
    const cutAt = now()
    const promoteAndMoveWorker = async (): Promise<void> => {
      await topology.promote()
      const { network } = random.pick(workers)
      network.retarget(topology.server.port)
      network.cutAll()
      await sleep(longFaultDurationMs(context))
    }
    database.cut()
    await database.interruptDuring('cancel', promoteAndMoveWorker())
    await oldPrimary.stop()
    record({ is: 'rolled-back', from: cutAt - MAX_UNREPLICATED_AGE_MS, why: 'releases' })
    for (const { network } of workers) network.retarget(topology.server.port)
  },
)

export const STANDBY_FAULTS = {
  cutOff: cutOffStandby,
  cancelledWaits,
  failover,
  cancelledFailover: interruptedCommitsFault('cancel', 'waiting commits cancelled, standby promoted'),
  terminatedFailover: interruptedCommitsFault('terminate', 'waiting sessions terminated, standby promoted'),
  splitBrain,
} as const
