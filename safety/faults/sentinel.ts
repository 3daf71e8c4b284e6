/** Faults for a Redis primary and replicas that Sentinels monitor. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.js'
import { PRIMARY_NAME } from '../../test/support/sentinel.js'
import type { RedisServer } from '../../test/support/server.js'
import { restoreFullSyncSpeed, slowDownFullSync } from './full-sync.js'
import { now } from '../history/journal.js'
import { pauseClients } from './client-pause.js'
import { restartWithData } from './clean-restart.js'
import {
  topologyFault,
  recordPrimaryFailure,
  topologyFaultWithRecovery,
  faultDurationMs,
  killIsolatedPrimary,
  type FaultContext,
} from './fault.js'
import type { SentinelTopology } from '../topologies/sentinel.js'

const SETTLED_WITHIN_MS = 60_000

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
    const dead = await servers.primary()
    await dead.kill()
    recordPrimaryFailure(context)
    await servers.waitForNewPrimary(dead)
    await rejoinAsReplica(topology, dead)
  },
)

async function rejoinAsReplica(topology: SentinelTopology, dead: RedisServer): Promise<void> {
  await dead.start()
  await followPrimary(topology, dead)
  await waitUntilStable(topology)
}

/**
 * Makes a server a replica of the current primary. In production, the config file that Sentinels rewrite would
 * do this.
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
 * Restarts one replica empty. The other replica keeps acknowledging grants, which must not wait for the
 * restarted replica until it has synced.
 */
const emptyReplica = topologyFaultWithRecovery(
  'sentinel',
  'replica restarted without its data, then a full sync',
  {
    inject: async (topology, context) => {
      const { servers } = topology
      const primary = await servers.primary()
      const replica = context.random.pick(servers.data.filter((server) => server !== primary))
      await slowDownFullSync(primary)
      await whileHiddenFromWorkers(context, replica, async () => {
        await replica.kill()
        await replica.start()
        await followPrimary(topology, replica)
      })
    },
    settle: async (topology) => {
      await waitUntilStable(topology)
      await restoreFullSyncSpeed(await topology.servers.primary())
    },
  },
)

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
 * Hides a server from the workers during `work`. Without a config file it restarts as a primary, which it would
 * not do in production.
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
    const dead = await servers.primary()
    const from = now()
    await servers.loseWritesInFailover(() =>
      killIsolatedPrimary(context, dead, { from, replication: topology.replication }),
    )
    await rejoinAsReplica(topology, dead)
  },
)

/**
 * Suspends the primary until a failover. After it resumes, it still claims to be the primary for several
 * seconds.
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
 * Resolves when the Sentinels agree and all replicas follow the primary directly. A primary that is
 * unresponsive for a second is replaced, and that failover must finish before the fault counts as healed.
 */
async function waitUntilStable({ servers }: SentinelTopology): Promise<void> {
  const sentinelsAgree = async (): Promise<boolean> =>
    (await Promise.all(servers.sentinels.map(readPrimaryFlags))).every((flags) => flags === 'master')
  await eventually(sentinelsAgree, 'the Sentinels to agree on the primary', SETTLED_WITHIN_MS)
  const allReplicasOnline = async (): Promise<boolean> => {
    // The Sentinels close all connections of a server that they demote, including this one.
    const info = String(await (await servers.primary()).send('INFO', 'replication').catch(() => ''))
    return info.split('state=online').length === servers.data.length
  }
  await eventually(allReplicasOnline, 'all replicas to follow the primary', SETTLED_WITHIN_MS)
}

async function readPrimaryFlags(sentinel: RedisServer): Promise<string | undefined> {
  const fields = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  return fields[fields.indexOf('flags') + 1]
}

/** The faults that are specific to the `sentinel` topology. */
export const SENTINEL_FAULTS = {
  plannedFailover,
  killPrimary,
  cutReplicas,
  stopPrimary,
  stopReplica,
  emptyReplica,
  rollingRestart,
  pauseAll: pauseClients('sentinel', 'ALL', waitUntilStable),
  pauseWrites: pauseClients('sentinel', 'WRITE', waitUntilStable),
} as const
