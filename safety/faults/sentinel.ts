/** Faults for a Redis primary and replicas that Sentinels monitor. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import { PRIMARY_NAME } from '../../test/support/sentinel.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { finishFullSync, holdBackSnapshots, restartWithoutSnapshot } from './full-sync.ts'
import { ISOLATED_PRIMARY_FAULT_NAME, isolateAndReplace } from './isolated-primary.ts'
import { now } from '../history/journal.ts'
import { pauseClients } from './client-pause.ts'
import { restartWithData } from './clean-restart.ts'
import {
  topologyFault,
  recordPrimaryFailure,
  topologyFaultWithRecovery,
  faultDurationMs,
  killIsolatedPrimary,
  type FaultContext,
} from './fault.ts'
import { READING_TTL_MS } from '../checks/lost-locks.ts'
import { parseSentinelFields, parseSentinelReplicas } from '../runner/witness-replies.ts'
import { MIN_REPLICAS, SENTINEL_QUORUM, type SentinelTopology } from '../topologies/sentinel.ts'
import { REPLICA_COUNT } from '../topologies/topology.ts'

const STABILISE_TIMEOUT_MS = 60_000

const plannedFailover = topologyFault(
  'sentinel',
  'planned failover (SENTINEL FAILOVER)',
  async (topology) => {
    await topology.servers.failover()
    await waitUntilStable(topology)
  },
)

const killPrimary = topologyFault(
  'sentinel',
  'primary killed, restarted later',
  async (topology, context) => {
    const { servers } = topology
    const oldPrimary = await servers.primary()
    await oldPrimary.kill()
    recordPrimaryFailure(context)
    await servers.waitForNewPrimary(oldPrimary)
    await rejoinAsReplica(topology, oldPrimary)
  },
)

async function rejoinAsReplica(topology: SentinelTopology, oldPrimary: RedisServer): Promise<void> {
  await oldPrimary.start()
  await followPrimary(topology, oldPrimary)
  await waitUntilStable(topology)
}

/**
 * Makes a restarted server a replica of the current primary. In production, the server would read this role
 * from its config file, which the Sentinels keep up to date.
 */
async function followPrimary({ servers }: SentinelTopology, server: RedisServer): Promise<void> {
  const port = servers.portOf(await servers.primary())
  const tryReplicaOf = (): Promise<boolean> =>
    server.send('REPLICAOF', '127.0.0.1', port).then(
      () => true,
      () => false,
    )
  // Retry, because the Sentinels may be reconfiguring the same server, which closes its connections.
  await eventually(tryReplicaOf, 'the server to accept REPLICAOF')
}

/**
 * Restarts one replica without its data. The other replica keeps acknowledging grants. The fault lasts until the
 * Sentinels have seen the restart, and grants must not wait for the rest of the sync.
 */
const restartReplicaEmpty = topologyFaultWithRecovery(
  'sentinel',
  'replica restarted without its data, then a full sync',
  {
    inject: async (topology, context) => {
      const { servers } = topology
      const primary = await servers.primary()
      const replica = context.random.pick(servers.data.filter((server) => server !== primary))
      await holdBackSnapshots(primary)
      await whileHiddenFromWorkers(context, replica, async () => {
        await restartWithoutSnapshot(replica)
        await followPrimary(topology, replica)
      })
      await waitUntilSentinelsKnow(topology, replica)
      await sleep(READING_TTL_MS)
    },
    settle: async (topology, context) => {
      await finishFullSync(context, await topology.servers.primary(), REPLICA_COUNT)
      await waitUntilStable(topology)
    },
  },
)

/** Sentinels ask a replica for its state only every 10 s, and until then take a restarted one for promotable. */
async function waitUntilSentinelsKnow({ servers }: SentinelTopology, replica: RedisServer): Promise<void> {
  const runId = /^run_id:(\w+)/m.exec(String(await replica.send('INFO', 'server')))?.[1]
  const doEnoughKnow = async (): Promise<boolean> => {
    const replies = await Promise.all(
      servers.sentinels.map((sentinel) => sentinel.send('SENTINEL', 'REPLICAS', PRIMARY_NAME)),
    )
    return (
      replies.flatMap(parseSentinelReplicas).filter(({ runid }) => runid === runId).length >= SENTINEL_QUORUM
    )
  }
  await eventually(doEnoughKnow, 'the Sentinels to notice the restart', STABILISE_TIMEOUT_MS)
}

/** A rolling restart: the Sentinels, the replicas, then the old primary after a failover. */
const rollingRestart = topologyFault(
  'sentinel',
  'rolling restart of all servers, with their data',
  async (topology, context) => {
    const { servers } = topology
    const oldPrimary = await servers.primary()
    for (const sentinel of servers.sentinels) {
      await sentinel.kill()
      await sentinel.start()
      await waitUntilStable(topology)
    }
    for (const server of servers.data.filter((dataServer) => dataServer !== oldPrimary))
      await restartReplica(topology, context, server)
    await servers.failover()
    await waitUntilStable(topology)
    await restartReplica(topology, context, oldPrimary)
  },
)

async function restartReplica(
  topology: SentinelTopology,
  context: FaultContext,
  replica: RedisServer,
): Promise<void> {
  await whileHiddenFromWorkers(context, replica, async () => {
    await restartWithData(replica)
    await followPrimary(topology, replica)
  })
  await waitUntilStable(topology)
}

/**
 * Blocks the workers' connections to a server while `work` runs. The test servers have no config file, so a
 * restarted replica acts as a primary until it is reconfigured. A production replica would not do that, so
 * workers must not connect to it during that time.
 */
async function whileHiddenFromWorkers(
  { topology, workers }: FaultContext,
  server: RedisServer,
  work: () => Promise<void>,
): Promise<void> {
  const proxies = workers.map(({ network }) => network.subset([topology.targets.indexOf(server.port)]))
  for (const proxy of proxies) {
    proxy.refuse()
    proxy.cutAll()
  }
  await work()
  await Promise.all(proxies.map((proxy) => proxy.pass()))
}

const cutReplicas = topologyFault(
  'sentinel',
  'replicas cut off, primary killed, another elected',
  async (topology, context) => {
    const { servers } = topology
    const oldPrimary = await servers.primary()
    const isolatedAt = now()
    await servers.loseWritesInFailover(() =>
      killIsolatedPrimary(context, oldPrimary, { from: isolatedAt, replication: topology.replication }),
    )
    await rejoinAsReplica(topology, oldPrimary)
  },
)

/**
 * Suspends the primary until the Sentinels have elected another one. After resuming, the old primary still
 * claims its role for several seconds.
 */
const stopPrimary = topologyFault(
  'sentinel',
  'primary stopped until another is elected',
  async (topology, context) => {
    const stoppedPrimary = await topology.servers.primary()
    stoppedPrimary.pause()
    recordPrimaryFailure(context)
    try {
      await topology.servers.waitForNewPrimary(stoppedPrimary)
    } finally {
      stoppedPrimary.resume()
    }
    await waitUntilStable(topology)
  },
)

/** Meanwhile, the primary has Redis's default `min-replicas-to-write 0`. Otherwise it would refuse the renewals. */
export const isolateSentinelPrimary = topologyFault(
  'sentinel',
  ISOLATED_PRIMARY_FAULT_NAME,
  async (topology, context) => {
    const { servers } = topology
    const oldPrimary = await servers.primary()
    await oldPrimary.send('CONFIG', 'SET', 'min-replicas-to-write', 0)
    await isolateAndReplace(context, oldPrimary, {
      promote: () => servers.replacePrimary(oldPrimary),
      demote: async () => {
        await followPrimary(topology, oldPrimary)
        await waitUntilStable(topology)
      },
    })
    await oldPrimary.send('CONFIG', 'SET', 'min-replicas-to-write', MIN_REPLICAS)
  },
)

const stopReplica = topologyFault(
  'sentinel',
  'replica stopped (STOP, CONT)',
  async ({ servers }, context) => {
    const primary = await servers.primary()
    const replica = context.random.pick(servers.data.filter((server) => server !== primary))
    replica.pause()
    await sleep(faultDurationMs(context))
    replica.resume()
  },
)

/**
 * Resolves when the Sentinels agree on the primary and all replicas follow that primary directly. The
 * Sentinels replace a primary after one second without replies, so even a short fault may have started a
 * failover.
 */
async function waitUntilStable({ servers }: SentinelTopology): Promise<void> {
  const doSentinelsAgree = async (): Promise<boolean> =>
    (await Promise.all(servers.sentinels.map(readPrimaryFlags))).every((flags) => flags === 'master')
  await eventually(doSentinelsAgree, 'the Sentinels to agree on the primary', STABILISE_TIMEOUT_MS)
  const areAllReplicasOnline = async (): Promise<boolean> => {
    // The Sentinels close all connections of a server that they demote, including this one.
    const info = String(await (await servers.primary()).send('INFO', 'replication').catch(() => ''))
    return info.split('state=online').length === servers.data.length
  }
  await eventually(areAllReplicasOnline, 'all replicas to follow the primary', STABILISE_TIMEOUT_MS)
}

async function readPrimaryFlags(sentinel: RedisServer): Promise<string | undefined> {
  return parseSentinelFields(await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME))['flags']
}

/** The faults that are specific to the `sentinel` topology. */
export const SENTINEL_FAULTS = {
  plannedFailover,
  killPrimary,
  cutReplicas,
  stopPrimary,
  stopReplica,
  emptyReplica: restartReplicaEmpty,
  rollingRestart,
  pauseAll: pauseClients('sentinel', 'ALL', waitUntilStable),
  pauseWrites: pauseClients('sentinel', 'WRITE', waitUntilStable),
} as const
