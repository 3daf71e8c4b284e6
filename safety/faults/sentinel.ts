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
    await settled(topology)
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
  await follow(topology, dead)
  await settled(topology)
}

/**
 * Makes a server a replica of the current primary. In production, the config file that Sentinels rewrite would
 * do this.
 */
async function follow({ servers }: SentinelTopology, server: RedisServer): Promise<void> {
  const port = servers.portOf(await servers.primary())
  const accepted = (): Promise<boolean> =>
    server.send('REPLICAOF', '127.0.0.1', port).then(
      () => true,
      () => false,
    )
  // Retry, because the Sentinels may be reconfiguring the same server, which closes its connections.
  await eventually(accepted, 'the server to accept REPLICAOF')
}

/** The other replica keeps acknowledging grants. The restarted one must not be waited for until it has synced. */
const emptyReplica = topologyFaultWithRecovery(
  'sentinel',
  'replica restarted without its data, then a full sync',
  {
    inject: async (topology, context) => {
      const { servers } = topology
      const primary = await servers.primary()
      const replica = context.random.pick(servers.data.filter((server) => server !== primary))
      await slowDownFullSync(primary)
      await hiddenFromWorkers(context, replica, async () => {
        await replica.kill()
        await replica.start()
        await follow(topology, replica)
      })
    },
    settle: async (topology) => {
      await settled(topology)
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
    const before = await servers.primary()
    for (const sentinel of servers.sentinels) {
      await sentinel.kill()
      await sentinel.start()
      await settled(topology)
    }
    for (const server of servers.data.filter((one) => one !== before))
      await restartReplica(topology, context, server)
    await servers.failover()
    await settled(topology)
    await restartReplica(topology, context, before)
  },
)

async function restartReplica(
  topology: SentinelTopology,
  context: FaultContext,
  replica: RedisServer,
): Promise<void> {
  await hiddenFromWorkers(context, replica, async () => {
    await restartWithData(replica)
    await follow(topology, replica)
  })
  await settled(topology)
}

/**
 * Hides a server from the workers during `work`. Without a config file it restarts as a primary, which it would
 * not do in production.
 */
async function hiddenFromWorkers(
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

/** After it resumes, the old primary claims to be the primary for several seconds. */
const stopPrimary = topologyFault(
  'sentinel',
  'primary stopped until another is elected',
  async (topology, context) => {
    const silent = await topology.servers.primary()
    silent.pause()
    recordPrimaryFailure(context)
    try {
      await topology.servers.waitForNewPrimary(silent)
    } finally {
      silent.resume()
    }
    await settled(topology)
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
async function settled({ servers }: SentinelTopology): Promise<void> {
  const sentinelsAgree = async (): Promise<boolean> =>
    (await Promise.all(servers.sentinels.map(flagsAt))).every((flags) => flags === 'master')
  await eventually(sentinelsAgree, 'the Sentinels to agree on the primary', SETTLED_WITHIN_MS)
  const followed = async (): Promise<boolean> => {
    // The Sentinels close all connections of a server that they demote, including this one.
    const info = String(await (await servers.primary()).send('INFO', 'replication').catch(() => ''))
    return info.split('state=online').length === servers.data.length
  }
  await eventually(followed, 'all replicas to follow the primary', SETTLED_WITHIN_MS)
}

async function flagsAt(sentinel: RedisServer): Promise<string | undefined> {
  const words = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  return words[words.indexOf('flags') + 1]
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
  pauseAll: pauseClients('sentinel', 'ALL', settled),
  pauseWrites: pauseClients('sentinel', 'WRITE', settled),
} as const
