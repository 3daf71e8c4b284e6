/** Faults for Redis Cluster nodes and slots. */
import { setTimeout as sleep } from 'node:timers/promises'
import { slotOf } from '../../src/stores/redis/clients/slot.ts'
import { eventually } from '../../test/support/eventually.ts'
import type { Migration } from '../../test/support/migration.ts'
import { WRITE_OFF_MS } from '../checks/causes.ts'
import { READING_TTL_MS } from '../checks/lost-locks.ts'
import { parseClusterContact } from '../runner/witness-replies.ts'
import { finishFullSync, holdBackSnapshots, restartWithoutSnapshot } from './full-sync.ts'
import { ISOLATED_PRIMARY_FAULT_NAME, isolateAndReplace } from './isolated-primary.ts'
import { now } from '../history/journal.ts'
import { pauseClients } from './client-pause.ts'
import { restartWithData } from './clean-restart.ts'
import {
  topologyFault,
  recordPrimaryFailure,
  topologyFaultWithRecovery,
  killIsolatedPrimary,
  type FaultContext,
} from './fault.ts'

/** The number of locks whose hash slots `halfMigrateSlots` migrates at the same time. */
const HALF_MIGRATED_LOCK_COUNT = 4
/**
 * The minimum time between a failover and killing the new primary. If the new primary died sooner, its
 * replica might be unable to win the election to replace it.
 */
const MIN_FAILOVER_GAP_MS = 6_000
const WRITE_OFF_TIMEOUT_MS = 30_000

function waitForFailoverGap(tookOverAt = -Infinity): Promise<void> {
  return sleep(Math.max(0, tookOverAt + MIN_FAILOVER_GAP_MS - now()))
}

const killPrimary = topologyFault('cluster', 'primary killed, restarted later', async (topology, context) => {
  const { servers } = topology
  const slot = randomLockSlot(context)
  const oldPrimary = await servers.primaryOf(slot)
  await waitForFailoverGap(topology.tookOverAt.get(oldPrimary))
  const slots = await topology.slotsOf(oldPrimary)
  await oldPrimary.kill()
  recordPrimaryFailure(context, slots)
  await servers.waitForNewPrimary(slot, oldPrimary)
  await oldPrimary.start()
  await servers.waitForReplica(slot)
})

const cutReplica = topologyFault(
  'cluster',
  'replica cut off, primary killed, the replica takes over',
  async (topology, context) => {
    const { servers } = topology
    const slot = randomLockSlot(context)
    const oldPrimary = await servers.primaryOf(slot)
    await waitForFailoverGap(topology.tookOverAt.get(oldPrimary))
    await servers.waitForReplica(slot)
    const isolation = {
      slots: await topology.slotsOf(oldPrimary),
      from: now(),
      replication: topology.replication,
    }
    await servers.loseWritesInFailover(slot, () => killIsolatedPrimary(context, oldPrimary, isolation))
    await oldPrimary.start()
    await servers.waitForReplica(slot)
  },
)

/**
 * Suspends a primary until its replica takes over. After resuming, the old primary executes buffered commands
 * before it learns of the failover.
 */
const stopPrimary = topologyFault(
  'cluster',
  'primary stopped until its replica has taken over',
  async (topology, context) => {
    const { servers } = topology
    const slot = randomLockSlot(context)
    const stoppedPrimary = await servers.primaryOf(slot)
    await waitForFailoverGap(topology.tookOverAt.get(stoppedPrimary))
    await servers.waitForReplica(slot)
    const slots = await topology.slotsOf(stoppedPrimary)
    stoppedPrimary.pause()
    recordPrimaryFailure(context, slots)
    try {
      await servers.waitForNewPrimary(slot, stoppedPrimary)
    } finally {
      stoppedPrimary.resume()
    }
    const resumedAt = now()
    await servers.waitForNewPrimary(slot, stoppedPrimary)
    context.record({ is: 'rolled-back', from: resumedAt, why: 'split', slots })
    await servers.waitForReplica(slot)
  },
)

export const isolateClusterPrimary = topologyFault(
  'cluster',
  ISOLATED_PRIMARY_FAULT_NAME,
  async (topology, context) => {
    const { servers } = topology
    const slot = randomLockSlot(context)
    await servers.waitForReplica(slot)
    const oldPrimary = await servers.primaryOf(slot)
    const [replica] = await servers.replicasOf(slot)
    if (replica === undefined) throw new Error(`slot ${String(slot)} has no replica`)
    await isolateAndReplace(context, oldPrimary, {
      slots: await topology.slotsOf(oldPrimary),
      demote: async () => {
        await replica.send('CLUSTER', 'FAILOVER', 'TAKEOVER')
        topology.tookOverAt.set(await servers.waitForNewPrimary(slot, oldPrimary), now())
        await servers.waitForReplica(slot)
      },
    })
  },
)

const plannedFailover = topologyFault(
  'cluster',
  'planned failover (CLUSTER FAILOVER)',
  async (topology, context) => {
    topology.tookOverAt.set(await topology.servers.failover(randomLockSlot(context)), now())
  },
)

/**
 * Migrates a lock's hash slot to another primary. Pauses between the stages let workers use the lock in each
 * stage.
 */
const moveSlot = topologyFault(
  'cluster',
  'slot migrated to another primary',
  async ({ servers }, context) => {
    const slot = randomLockSlot(context)
    const migration = await servers.migrate(slot)
    await sleep(context.random.between(0, 500))
    await migration.moveKeys()
    await sleep(context.random.between(0, 500))
    await migration.end()
    // Wait for the cluster to agree on the slot's new owner. Otherwise a failover to an outdated replica
    // could leave the slot without an owner.
    await servers.waitForNewPrimary(slot, migration.from)
  },
)

/**
 * Leaves several slots half migrated for a while. Only each lock's main key is moved, so the lock's keys are
 * split between two nodes until the migration ends.
 */
const halfMigrateSlots = topologyFault(
  'cluster',
  'slots half migrated, keys on both nodes',
  async ({ servers }, context) => {
    const { random, specs, watchdogMs } = context
    const lockNames = random.shuffled(specs.map(({ name }) => name)).slice(0, HALF_MIGRATED_LOCK_COUNT)
    const migrationsBySlot = new Map<number, Migration>()
    for (const name of lockNames) {
      const slot = slotOf(name)
      const migration = migrationsBySlot.get(slot) ?? (await servers.migrate(slot))
      migrationsBySlot.set(slot, migration)
      await migration.moveKeys([name])
    }
    await sleep(random.between(0, watchdogMs))
    for (const [slot, migration] of migrationsBySlot) {
      await migration.end()
      await servers.waitForNewPrimary(slot, migration.from)
    }
  },
)

/** A rolling restart: for each shard, restart the replica, fail over to it, then restart the old primary. */
const rollingRestart = topologyFault(
  'cluster',
  'rolling restart of all servers, with their data',
  async ({ servers, tookOverAt }) => {
    const slotByPrimary = new Map((await servers.ranges()).map(({ primary, from }) => [primary, from]))
    for (const [primary, slot] of slotByPrimary) {
      for (const replica of await servers.replicasOf(slot)) await restartWithData(replica)
      tookOverAt.set(await servers.failover(slot), now())
      await restartWithData(primary)
      await servers.waitForReplica(slot)
    }
  },
)

/**
 * Restarts a primary's only replica without its data. The fault lasts until the cluster has written the replica off.
 * For the rest of the sync, the library must grant locks without it.
 */
const restartReplicaEmpty = topologyFaultWithRecovery(
  'cluster',
  'replica restarted without its data, then a full sync',
  {
    inject: async (topology, context) => {
      const { servers } = topology
      const slot = randomLockSlot(context)
      const [replica] = await servers.replicasOf(slot)
      if (replica === undefined) throw new Error(`slot ${String(slot)} has no replica`)
      const primary = await servers.primaryOf(slot)
      topology.syncingSlot = slot
      await holdBackSnapshots(primary)
      await restartWithoutSnapshot(replica)
      // Each process counts from the reading in which it first misses the replica.
      const writeOffAt = now() + READING_TTL_MS + WRITE_OFF_MS
      const isWrittenOff = async (): Promise<boolean> =>
        (parseClusterContact(await primary.send('CLUSTER', 'NODES'))?.at ?? -Infinity) >= writeOffAt
      await eventually(isWrittenOff, 'the other primaries to answer', WRITE_OFF_TIMEOUT_MS)
      await sleep(READING_TTL_MS)
    },
    settle: async ({ servers, syncingSlot }, context) => {
      await finishFullSync(context, await servers.primaryOf(syncingSlot), 1)
      await servers.waitForReplica(syncingSlot)
    },
  },
)

function randomLockSlot({ random, specs }: FaultContext): number {
  return slotOf(random.pick(specs).name)
}

/** The faults that are specific to Redis Cluster. */
export const CLUSTER_FAULTS = {
  killPrimary,
  cutReplica,
  stopPrimary,
  handOver: plannedFailover,
  moveSlot,
  halfMigrateSlots,
  emptyReplica: restartReplicaEmpty,
  rollingRestart,
  pauseAll: pauseClients('cluster', 'ALL'),
  pauseWrites: pauseClients('cluster', 'WRITE'),
} as const
