/** Holdfast makes a cluster client reload its slot map, also when some or all of the known nodes are of no use. */
import { setImmediate } from 'node:timers/promises'
import { connect } from 'holdfast'
import { expect, test } from 'vitest'
import type { NodeRedisCluster } from '../../../../src/stores/redis/clients/node-redis/client.ts'
import { addressOf, refreshTopology } from '../../../../src/stores/redis/clients/node-redis/topology.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import type { RedisServer } from '../../../support/server.ts'
import { commandCount } from '../replication/fixture.ts'
import { CLUSTER_CLIENTS } from './clients.ts'

/** A key on the first primary. */
const KEY = 'b'
const NODE_REDIS_CLIENTS = Object.entries(CLUSTER_CLIENTS)
  .filter(([name]) => name.startsWith('node-redis'))
  .map(([name, open]) => ({ name, open }))

const FAULTS = [
  { fault: 'is frozen', inject: (primary: RedisServer): unknown => primary.pause() },
  // It then reports no slots, and the other nodes list it with port 0.
  {
    fault: 'has lost its configuration',
    inject: (primary: RedisServer) => primary.send('CLUSTER', 'RESET', 'HARD'),
  },
]

test.each(NODE_REDIS_CLIENTS.flatMap((client) => FAULTS.map((fault) => ({ ...client, ...fault }))))(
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

test.each(NODE_REDIS_CLIENTS)(
  'the application can close $name after a reload from a frozen primary',
  async ({ open }) => {
    await using cluster = await startCluster({ primaries: 1, replicas: 0, noFailover: true })
    const raw = (await open(cluster.port)).raw as NodeRedisCluster & { close(): Promise<void> }
    cluster.nodes[0]?.pause()
    refreshTopology(raw)
    await setImmediate()
    await expect(raw.close()).resolves.toBeUndefined()
  },
  60_000,
)

test.each(NODE_REDIS_CLIENTS.flatMap((client) => [1, 2].map((primaries) => ({ ...client, primaries }))))(
  '$name keeps its map while one primary of $primaries lists only some of the slots',
  async ({ open, primaries }) => {
    await using cluster = await startCluster({ primaries, replicas: 0, noFailover: true })
    const [primary] = cluster.nodes as [RedisServer]
    const client = await open(cluster.port)
    using _closing = { [Symbol.dispose]: () => client.destroy() }
    const raw = client.raw as NodeRedisCluster
    // The other primary's turn would bring the slot back, but not the same shard.
    const [shard] = raw.slots

    await primary.send('CLUSTER', 'DELSLOTS', slotOf(KEY))
    await primary.send('CONFIG', 'RESETSTAT')
    await eventually(async () => {
      refreshTopology(raw)
      return (await commandCount(primary, 'cluster\\|slots')) >= 3
    }, 'several reloads')
    expect(raw.slots[0] === shard).toBe(true)
    expect(addressOf(raw, KEY)).toBe(`127.0.0.1:${primary.port}`)
  },
  60_000,
)

test.each(NODE_REDIS_CLIENTS)(
  '$name does not reload a map that has not changed',
  async ({ open }) => {
    await using cluster = await startCluster({ primaries: 1, replicas: 0, noFailover: true })
    const [primary] = cluster.nodes as [RedisServer]
    const client = await open(cluster.port)
    using _closing = { [Symbol.dispose]: () => client.destroy() }
    const raw = client.raw as NodeRedisCluster
    // A reload replaces every shard, and also empties the client-side cache.
    const [shard] = raw.slots

    await primary.send('CONFIG', 'RESETSTAT')
    await eventually(async () => {
      refreshTopology(raw)
      return (await commandCount(primary, 'cluster\\|slots')) >= 3
    }, 'several readings of the map')
    expect(raw.slots[0] === shard).toBe(true)
  },
  60_000,
)

test.each(NODE_REDIS_CLIENTS)(
  '$name follows a failover in a cluster that has lost a slot',
  async ({ open }) => {
    await using cluster = await startCluster({ primaries: 2, noFailover: true })
    const [primary, , successor] = cluster.nodes as [RedisServer, RedisServer, RedisServer]
    const client = await open(cluster.port)
    using _closing = { [Symbol.dispose]: () => client.destroy() }
    const raw = client.raw as NodeRedisCluster

    await eventually(async () => {
      // Gossip can give the slot back to a node that has dropped it.
      await Promise.allSettled(cluster.nodes.map((node) => node.send('CLUSTER', 'DELSLOTS', 16_383)))
      const infos = await Promise.all(cluster.nodes.map((node) => node.send('CLUSTER', 'INFO')))
      return infos.every((info) => String(info).includes('cluster_slots_assigned:16383'))
    }, 'no node serves the slot')
    primary.pause()
    await successor.send('CLUSTER', 'FAILOVER', 'TAKEOVER')
    await eventually(() => {
      refreshTopology(raw)
      return addressOf(raw, KEY) === `127.0.0.1:${successor.port}`
    }, 'the client has the new map')
  },
  60_000,
)

test('`connect()` finds a cluster through a seed after all known nodes are gone', async () => {
  await using before = await startCluster({ primaries: 1 })
  await using after = await startCluster({ primaries: 1, replicas: 0 })
  const address = `redis+cluster://127.0.0.1:${before.port},127.0.0.1:${after.port}`
  const [newNode] = after.nodes as [RedisServer]
  await newNode.kill()
  await using holdfast = await connect(address)
  const useLock = () => holdfast.lock(KEY).using({ waitTime: 30_000 }, () => 'done')
  await useLock()

  await Promise.all(before.nodes.map((node) => node.kill()))
  await newNode.start()
  expect(await useLock()).toBe('done')
}, 120_000)
