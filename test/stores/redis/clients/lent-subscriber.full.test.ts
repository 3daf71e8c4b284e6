/** A client in the option `subscriber` only lends its settings. */
import { once } from 'node:events'
import { Cluster, Redis } from 'ioredis'
import { createClient, createCluster } from 'redis'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { GLIDE_TIMEOUTS, GlideClient } from '../../../support/glide.ts'
import { startRedis } from '../../../support/server.ts'

const HOST = '127.0.0.1'
const NAME = 'lender'

const LENDERS = {
  ioredis: (port: number) => new Redis(port, HOST, { connectionName: NAME, lazyConnect: true }),
  'node-redis': (port: number) => createClient({ socket: { host: HOST, port }, name: NAME }),
  'valkey-glide': async (port: number) => {
    const addresses = [{ host: HOST, port }]
    const client = await GlideClient.createClient({ ...GLIDE_TIMEOUTS, addresses, clientName: NAME })
    onTestFinished(() => client.close())
    return client
  },
}

test.each(Object.entries(LENDERS))(
  'waiters listen over a copy of a client of %s, which close() ends',
  async (_name, create) => {
    await using server = await startRedis()
    const listeners = async () => String(await server.send('CLIENT', 'LIST', 'TYPE', 'pubsub'))
    await using holder = await connect(server.url, { subscriber: 'off' })
    await using holdfast = await connect(server.url, { subscriber: await create(server.port) })
    const held = await holder.lock('order').acquire()
    const waiting = holdfast.lock('order').using(() => 'granted')
    await eventually(async () => (await listeners()).includes(`name=${NAME} `), 'the copy listens')
    await held.release()
    expect(await waiting).toBe('granted')
    await holdfast.close()
    const connections = async () => String(await server.send('CLIENT', 'LIST'))
    await eventually(async () => !/name=lender .*subscribe/.test(await connections()), 'the copy is closed')
  },
)

test("a cluster client's copies listen on the primary of each lock", async () => {
  await using cluster = await startCluster({ replicas: 0, noFailover: true })
  const redisOptions = { connectionName: NAME }
  const subscriber = new Cluster([{ host: HOST, port: cluster.port }], { redisOptions })
  onTestFinished(() => subscriber.disconnect())
  await once(subscriber, 'ready')
  const url = `redis+cluster://${HOST}:${cluster.port}`
  await using holder = await connect(url, { subscriber: 'off' })
  await using holdfast = await connect(url, { subscriber })
  // Each of these names is on another primary.
  const names = ['a', 'b', 'c']
  const held = await Promise.all(names.map((name) => holder.lock(name).acquire()))
  const waiting = Promise.all(names.map((name) => holdfast.lock(name).using(() => name))).catch(String)
  for (const name of names) {
    const primary = await cluster.primaryOf(slotOf(name))
    const listeners = async () => String(await primary.send('CLIENT', 'LIST', 'TYPE', 'pubsub'))
    await eventually(async () => (await listeners()).includes(`name=${NAME} `), `a copy listens for ${name}`)
  }
  for (const lease of held) await lease.release()
  expect(await waiting).toEqual(names)
})

test('instances that have closed leave no listeners of their own on the client', async () => {
  await using server = await startRedis()
  const subscriber = createCluster({ rootNodes: [{ url: server.url }] })
  const counts: number[] = []
  for (let i = 0; i < 2; i++) {
    await (await connect(server.url, { subscriber })).close()
    counts.push(subscriber.listenerCount('node-error'))
  }
  expect(counts[1]).toBe(counts[0])
})
