/** Faults for a Redis primary with replicas and no Sentinels. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import { startProxy } from '../../test/support/proxy.ts'
import { waitForReplicas, type Replicas } from '../../test/support/replicas.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { finishFullSync, forceFullSync } from './full-sync.ts'
import { now } from '../history/journal.ts'
import { restartWithData } from './clean-restart.ts'
import {
  topologyFault,
  recordPrimaryFailure,
  longFaultDurationMs,
  topologyFaultWithRecovery,
  faultDurationMs,
  killIsolatedPrimary,
  type FaultContext,
} from './fault.ts'
import type { ReplicasTopology } from '../topologies/replicas.ts'

const stopPrimary = topologyFault(
  'replicas',
  'primary stopped (STOP, CONT)',
  async ({ servers }, context) => {
    servers.primary.pause()
    await sleep(faultDurationMs(context))
    servers.primary.resume()
  },
)

const stopReplica = topologyFault(
  'replicas',
  'replica stopped (STOP, CONT)',
  async ({ servers }, context) => {
    const replica = context.random.pick(servers.replicas)
    replica.pause()
    await sleep(longFaultDurationMs(context))
    replica.resume()
  },
)

const stopReplicas = topologyFault(
  'replicas',
  'all replicas stopped (STOP, CONT)',
  async ({ servers }, context) => {
    for (const replica of servers.replicas) replica.pause()
    await sleep(longFaultDurationMs(context))
    for (const replica of servers.replicas) replica.resume()
  },
)

const promoteReplica = topologyFault(
  'replicas',
  'primary killed, a replica promoted',
  async (topology, context) => {
    const { servers } = topology
    const oldPrimary = servers.primary
    await oldPrimary.kill()
    recordPrimaryFailure(context)
    await sleep(context.random.between(0, 300))
    await servers.promote(await findMostUpToDateReplica(servers.replicas))
    await completeFailover(topology, context, oldPrimary)
  },
)

const cutReplicas = topologyFault(
  'replicas',
  'replicas cut off, primary killed, a replica promoted',
  async (topology, context) => {
    const oldPrimary = topology.servers.primary
    const isolatedAt = now()
    for (const replica of topology.servers.replicas)
      await waitForOffset(replica, await readReplicationOffset(oldPrimary))
    await topology.servers.loseWritesInFailover(() =>
      killIsolatedPrimary(context, oldPrimary, { from: isolatedAt, replication: topology.replication }),
    )
    await completeFailover(topology, context, oldPrimary)
  },
)

/**
 * Disconnects one replica, kills the primary and then promotes the disconnected replica. The grants that only
 * the other replica acknowledged are lost.
 */
const promoteLaggingReplica = topologyFault(
  'replicas',
  'primary killed, the lagging replica promoted',
  async (topology, context) => {
    const { servers } = topology
    const { random, record } = context
    const oldPrimary = servers.primary
    const newPrimary = random.pick(servers.replicas)
    using partition = await partitionReplicas(servers, [newPrimary])
    await sleep(random.between(300, 900))
    await oldPrimary.kill()
    record({ is: 'rolled-back', from: partition.from, why: 'other' })
    await servers.promote(newPrimary)
    await completeFailover(topology, context, oldPrimary)
  },
)

/**
 * Demotes the primary while grants are waiting for replica acknowledgements. Each pending WAIT command then
 * fails, and the caller that sent it must not get the lock.
 */
const demotePrimary = topologyFault(
  'replicas',
  'primary demoted while grants wait for replicas',
  async (topology, context) => {
    const { servers } = topology
    const { random, workers, record } = context
    const oldPrimary = servers.primary
    using partition = await partitionReplicas(servers, servers.replicas)
    await sleep(random.between(100, 700))
    const newPrimary = (await findMostUpToDateReplica(servers.replicas)) ?? oldPrimary
    const takeoverAt = now()
    const redirectAfterDemotion = async (): Promise<void> => {
      await eventually(
        async () => (await readReplicationInfo(oldPrimary)).includes('role:slave'),
        'the old primary to be demoted',
      )
      record({ is: 'rolled-back', from: partition.from, why: 'renewals', takeoverAt })
      await sleep(random.between(0, 200))
      redirectWorkers(workers, newPrimary)
    }
    // Redirect the workers while `promote` is still running. It takes so long that all leases would expire
    // first.
    await Promise.all([servers.promote(newPrimary), redirectAfterDemotion()])
  },
)

/**
 * Forces all replicas into a full sync, during which locks must still be granted. The next fault waits for
 * the sync to end.
 */
const fullSync = topologyFaultWithRecovery('replicas', 'all replicas forced into a full sync', {
  inject: ({ servers }) => forceFullSync(servers.primary),
  settle: ({ servers }, context) => finishFullSync(context, servers.primary, servers.replicas.length),
})

/** A rolling restart: restart the replicas, fail over to one of them, then restart the old primary. */
const rollingRestart = topologyFault(
  'replicas',
  'rolling restart of all servers, with their data',
  async ({ servers }, { random, workers, record }) => {
    for (const replica of servers.replicas) {
      await restartWithData(replica)
      await replicateFrom(servers, replica, servers.portOf(servers.primary))
      await sleep(random.between(0, 300))
    }
    const oldPrimary = servers.primary
    const failoverStartedAt = now()
    const newPrimary = await failOverTo(servers, random.pick(servers.replicas))
    record({ is: 'rolled-back', from: failoverStartedAt, why: 'renewals', takeoverAt: failoverStartedAt })
    redirectWorkers(workers, newPrimary)
    await restartWithData(oldPrimary)
    await replicateFrom(servers, oldPrimary, servers.portOf(newPrimary))
  },
)

/** Fails over without data loss: the primary pauses writes until the chosen replica has caught up. */
async function failOverTo(servers: Replicas, newPrimary: RedisServer): Promise<RedisServer> {
  const oldPrimary = servers.primary
  await oldPrimary.send('CLIENT', 'PAUSE', WRITE_PAUSE_MS, 'WRITE')
  await waitForOffset(newPrimary, await readReplicationOffset(oldPrimary))
  await servers.promote(newPrimary)
  await oldPrimary.send('CLIENT', 'UNPAUSE')
  return newPrimary
}

const WRITE_PAUSE_MS = 60_000

/** A partition in which replicas receive nothing, although their connections to the primary stay open. */
interface ReplicaPartition extends Disposable {
  /** The replicas have every write made before this time. Later writes may be missing from them. */
  readonly from: number
}

async function partitionReplicas(
  servers: Replicas,
  replicas: readonly RedisServer[],
): Promise<ReplicaPartition> {
  const proxy = await startProxy({ port: servers.portOf(servers.primary) })
  for (const replica of replicas) await replicateFrom(servers, replica, proxy.port)
  const partitionedAt = now()
  for (const replica of replicas) await waitForOffset(replica, await readReplicationOffset(servers.primary))
  proxy.blackHole()
  return {
    from: partitionedAt,
    [Symbol.dispose]: () => {
      proxy.close()
    },
  }
}

async function waitForOffset(replica: RedisServer, offset: number): Promise<void> {
  await eventually(async () => (await readReplicationOffset(replica)) >= offset, 'the replica to catch up')
}

/** Points a replica at `port`, and resolves when both the replica and the primary report the connection. */
async function replicateFrom(servers: Replicas, replica: RedisServer, port: number): Promise<void> {
  await replica.send('REPLICAOF', '127.0.0.1', port)
  const isConnected = async (): Promise<boolean> =>
    (await readReplicationInfo(replica)).includes('master_link_status:up')
  await eventually(isConnected, 'the replica to connect to its primary')
  await waitForReplicas(servers.primary, servers.replicas.length)
}

function redirectWorkers(workers: FaultContext['workers'], { port }: RedisServer): void {
  for (const { network } of workers) {
    network.retarget(port)
    network.cutAll()
  }
}

/** Redirects the workers to the new primary, and restarts the old primary as an empty replica. */
async function completeFailover(
  { servers }: ReplicasTopology,
  { workers }: FaultContext,
  oldPrimary: RedisServer,
): Promise<void> {
  const { primary } = servers
  redirectWorkers(workers, primary)
  await oldPrimary.start()
  await servers.promote(primary)
}

async function findMostUpToDateReplica(replicas: readonly RedisServer[]): Promise<RedisServer | undefined> {
  const offsets = await Promise.all(
    replicas.map(async (replica) => ({ replica, offset: await readReplicationOffset(replica) })),
  )
  return offsets.sort((a, b) => b.offset - a.offset)[0]?.replica
}

/** Returns the replication offset of a replica or primary. */
async function readReplicationOffset(server: RedisServer): Promise<number> {
  const info = await readReplicationInfo(server)
  const [, offset] = /^slave_repl_offset:(\d+)/m.exec(info) ?? /^master_repl_offset:(\d+)/m.exec(info) ?? []
  return Number(offset ?? 0)
}

async function readReplicationInfo(server: RedisServer): Promise<string> {
  return String(await server.send('INFO', 'replication'))
}

/** The faults that are specific to the `replicas` topology. */
export const REPLICAS_FAULTS = {
  stopPrimary,
  stopReplica,
  stopReplicas,
  promoteReplica,
  cutReplicas,
  promoteLaggingReplica,
  demotePrimary,
  fullSync,
  rollingRestart,
} as const
