/** The connections that Holdfast copies from an ioredis client log in with its current password. */
import { Cluster, Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { startCluster } from '../../../support/cluster.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const LOGIN = { username: 'app', password: 'first', keyPrefix: 'app:', lazyConnect: true }

async function expectToFollow(server: RedisServer, client: Redis | Cluster, rotate: () => void) {
  onTestFinished(() => client.disconnect())
  await server.send('ACL', 'SETUSER', 'app', 'on', '>first', '~*', '&*', '+@all')
  await client.connect()
  const ownId = await client.client('ID')
  await using holdfast = createHoldfast(client)
  await using other = createHoldfast(client)
  const lease = await holdfast.lock('held').acquire()
  rotate()
  await server.send('ACL', 'SETUSER', 'app', 'resetpass', '>second')
  for (const [, id = ''] of String(await server.send('CLIENT', 'LIST')).matchAll(/^id=(\d+) .* user=app /gm))
    if (Number(id) !== ownId) await server.send('CLIENT', 'KILL', 'ID', id)

  await holdfast.lock('free').using({ waitTime: 15_000 }, () => undefined)
  const waiter = other.lock('held').using(() => 'granted')
  await expect.poll(() => server.send('CLIENT', 'LIST', 'TYPE', 'pubsub')).toContain('user=app')
  expect(await lease.release()).toBe('released')
  expect(await waiter).toBe('granted')
}

test('a client with keyPrefix keeps its leases after options.password has changed', async () => {
  await using server = await startRedis()
  const client = new Redis({ host: '127.0.0.1', port: server.port, ...LOGIN })
  await expectToFollow(server, client, () => (client.options.password = 'second'))
})

test.each(['nodes', 'redisOptions'])(
  'a cluster client does so after the password of its %s has changed',
  async (place) => {
    await using cluster = await startCluster({ primaries: 1, replicas: 0 })
    const [server] = cluster.nodes as [RedisServer]
    const client = new Cluster([{ host: '127.0.0.1', port: server.port }], {
      lazyConnect: true,
      redisOptions: { ...LOGIN },
    })
    await expectToFollow(server, client, () => {
      const options = place === 'nodes' ? client.nodes()[0]?.options : client.options.redisOptions
      Object.assign(options ?? {}, { password: 'second' })
    })
  },
)
