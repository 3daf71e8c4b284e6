import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { startCluster } from '../../support/cluster.ts'
import { startReplicas } from '../../support/replicas.ts'
import { simulate } from '../core/simulation.ts'
import { SimulatedRedis } from './redis.ts'

test('delivers a message to the subscribers of another cluster node', async () => {
  await using cluster = await startCluster({ primaries: 2, replicas: 0, noFailover: true })
  const [first, second] = cluster.nodes
  const messages: string[] = []
  await simulate(1, async (simulation) => {
    const nodes = cluster.nodes.map(({ port }) => new SimulatedRedis(simulation, port))
    for (const node of nodes) node.clusterNodes = nodes
    const [publisher, subscriber] = [new Redis(first?.url ?? ''), new Redis(second?.url ?? '')]
    await subscriber.on('message', (_, payload: string) => messages.push(payload)).subscribe('news')
    for (let count = 1; count <= 20; count++) {
      await publisher.eval(`redis.call('publish', 'news', ARGV[1])`, 0, count)
      await sleep(1)
      expect(messages).toHaveLength(count)
    }
  })
})

test('ignores the timeout of WAIT if the replicas are healthy', async () => {
  await using servers = await startReplicas({ replicas: 1 })
  const [replica] = servers.replicas
  replica?.pause()
  const resumed = sleep(300).then(() => replica?.resume())
  const acks = await simulate(1, async (simulation) => {
    new SimulatedRedis(simulation, servers.primary.port).hasHealthyReplicas = true
    const client = new Redis(servers.primary.url)
    await client.set('key', 'value')
    return client.wait(1, 1)
  })
  await resumed
  expect(acks).toBe(1)
})
