/** Holdfast makes a cluster client reload its slot map, also when some or all of the known nodes are of no use. */
import { expect, test } from 'vitest'
import type { IoredisClient } from '../../../../src/stores/redis/clients/ioredis/client.js'
import { refreshSlots } from '../../../../src/stores/redis/clients/ioredis/topology.js'
import type { NodeRedisCluster } from '../../../../src/stores/redis/clients/node-redis/client.js'
import { addressOf, refreshTopology } from '../../../../src/stores/redis/clients/node-redis/topology.js'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { startCluster } from '../../../support/cluster.js'
import { eventually } from '../../../support/eventually.js'
import type { RedisServer } from '../../../support/server.js'
import { commandCount } from '../replication/fixture.js'
import { CLUSTER_CLIENTS, connectToCluster } from './clients.js'

/** A key on the first primary. */
const KEY = 'b'
const NAMES = Object.keys(CLUSTER_CLIENTS)

const FAULTS = [
  { fault: 'is frozen', inject: (primary: RedisServer): unknown => primary.pause() },
  // It then reports no slots, and the other nodes list it with port 0.
  {
    fault: 'has lost its configuration',
    inject: (primary: RedisServer) => primary.send('CLUSTER', 'RESET', 'HARD'),
  },
]

test.each(
  Object.entries(CLUSTER_CLIENTS)
    .filter(([name]) => name.startsWith('node-redis'))
    .flatMap(([name, open]) => FAULTS.map((fault) => ({ name, open, ...fault }))),
)(
  '$name finds the successor of a primary that $fault',
  async ({ open, inject }) => {
    await using cluster = await startCluster({ primaries: 2, noFailover: true })
    const [primary, otherPrimary, successor] = cluster.nodes as [RedisServer, RedisServer, RedisServer]
    expect(await cluster.primaryOf(slotOf(KEY))).toBe(primary)
    const client = await open(cluster.port)
    using _closing = { [Symbol.dispose]: () => client.destroy() }
    const raw = client.raw as NodeRedisCluster
    const reloadUntil = (isDone: () => boolean | Promise<boolean>, description: string) =>
      eventually(() => {
        refreshTopology(raw)
        return isDone()
      }, description)

    await inject(primary)
    await otherPrimary.send('CONFIG', 'RESETSTAT')
    await reloadUntil(
      async () => (await commandCount(otherPrimary, 'cluster\\|slots')) >= 3,
      'each primary has had its turn',
    )
    await successor.send('CLUSTER', 'FAILOVER', 'TAKEOVER')
    await reloadUntil(
      () => addressOf(raw, KEY) === `127.0.0.1:${successor.port}`,
      'the client has the new map',
    )
  },
  60_000,
)

test.each(Object.entries(CLUSTER_CLIENTS).filter(([name]) => name.startsWith('ioredis')))(
  '%s does not connect to an unused replica after a reload that succeeds',
  async (_name, open) => {
    await using cluster = await startCluster({ primaries: 1, noFailover: true })
    const [, replica] = cluster.nodes as [RedisServer, RedisServer]
    const client = await open(cluster.port)
    using _closing = { [Symbol.dispose]: () => client.destroy() }
    const raw = client.raw as IoredisClient
    await eventually(() => raw.status === 'ready', 'the client is connected')

    refreshSlots(raw)
    // This call joins the reload that is running.
    expect(await new Promise((resolve) => raw.refreshSlotsCache?.(resolve))).toBeUndefined()
    expect(raw.nodes?.().find(({ options }) => options.port === replica.port)?.status).toBe('wait')
  },
  60_000,
)

test.concurrent.for(NAMES)(
  'with %s, calls find a cluster through a seed after all known nodes are gone',
  { timeout: 120_000 },
  async (name, { expect }) => {
    await using before = await startCluster({ primaries: 1 })
    await using after = await startCluster({ primaries: 1, replicas: 0 })
    const seeds = [before.port, after.port]
    const [newNode] = after.nodes as [RedisServer]
    await newNode.kill()
    await using instance = await connectToCluster(name, seeds)
    const useLock = () => instance.holdfast.lock(KEY).using({ waitTime: 30_000 }, () => 'done')
    await useLock()

    await Promise.all(before.nodes.map((node) => node.kill()))
    await newNode.start()
    expect(await useLock()).toBe('done')
  },
)
