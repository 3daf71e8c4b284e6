/** Tests where Holdfast's own connections go for an address that a server has announced, in INFO or MOVED. */
import { join } from 'node:path'
import { Cluster, Redis } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { requirePosix } from '../../../support/requirements.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const host = '127.0.0.1'

let cluster: TestCluster
let announced: RedisServer
let mapped: RedisServer
beforeAll(async () => {
  cluster = await startCluster({ primaries: 1, replicas: 0, noFailover: true })
  announced = await startRedis()
  mapped = await startRedis()
}, 60_000)
afterAll(() => Promise.all([cluster[Symbol.asyncDispose](), announced.stop(), mapped.stop()]))

const addressMap = () => ({ [`${host}:${announced.port}`]: { host, port: mapped.port } })

async function portReachedWith(client: object): Promise<number> {
  const connection = createAdapter(client).openConnection(`${host}:${announced.port}`)
  onTestFinished(() => connection.close())
  await connection.ready
  return Number(/tcp_port:(\d+)/.exec(String(await connection.command(['INFO', 'server'])))?.[1])
}

test('a connection follows the natMap of an ioredis cluster', async () => {
  const client = new Cluster([{ host, port: cluster.port }], { natMap: addressMap() })
  onTestFinished(() => client.disconnect())
  await client.ping()
  expect(await portReachedWith(client)).toBe(mapped.port)
})

test('a connection follows the natMap of an ioredis Sentinel client', async () => {
  const sentinel = await startRedis({ sentinel: [`sentinel monitor main ${host} ${announced.port} 1`] })
  onTestFinished(() => sentinel.stop())
  const client = new Redis({ sentinels: [{ host, port: sentinel.port }], name: 'main', natMap: addressMap() })
  onTestFinished(() => client.disconnect())
  await client.ping()
  expect(await portReachedWith(client)).toBe(mapped.port)
})

test('a connection follows the nodeAddressMap of a node-redis cluster', async () => {
  const rootNodes = [{ socket: { host, port: cluster.port } }]
  const client = await createCluster({ rootNodes, nodeAddressMap: addressMap() }).connect()
  onTestFinished(() => client.destroy())
  expect(await portReachedWith(client)).toBe(mapped.port)
})

test('a connection follows the nodeAddressMap of a node-redis Sentinel client', async () => {
  const sentinel = await startRedis({ sentinel: [`sentinel monitor main ${host} ${announced.port} 1`] })
  onTestFinished(() => sentinel.stop())
  const sentinelRootNodes = [{ host, port: sentinel.port }]
  const client = await createSentinel({
    name: 'main',
    sentinelRootNodes,
    nodeAddressMap: addressMap(),
  }).connect()
  onTestFinished(() => client.destroy())
  expect(await portReachedWith(client)).toBe(mapped.port)
})

test('a connection does not go to the Unix socket of a node-redis client', async () => {
  requirePosix()
  const server = await startRedis({ args: ['--unixsocket', 'redis.sock'] })
  onTestFinished(() => server.stop())
  const client = await createClient({
    socket: { path: join(server.dir, 'redis.sock'), tls: false },
  }).connect()
  onTestFinished(() => client.destroy())
  expect(await portReachedWith(client)).toBe(announced.port)
})
