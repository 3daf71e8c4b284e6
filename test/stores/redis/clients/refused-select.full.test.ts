/** ioredis carries on in database 0 if the server refuses its SELECT. No lock may be taken there. */
import { setImmediate } from 'node:timers/promises'
import { connect } from 'holdfast'
import { Cluster, Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startReplicas } from '../../../support/replicas.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { codesIn, instanceOver, openInstance } from '../doctor/fixture.ts'
import { commandCount } from '../replication/fixture.ts'
import { IOREDIS_5, IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2, open } from './variants.ts'

const REFUSAL = /could not select database 3.*NOPERM.*\+select/
const forbidSelect = (server: RedisServer) => server.send('ACL', 'SETUSER', 'default', '-select')
const keyspace = async (server: RedisServer) => String(await server.send('INFO', 'keyspace')).match(/db\d+/g)

test.each(
  [IOREDIS_5, IOREDIS_6].flatMap((variant) => ['', 'app:'].map((keyPrefix) => ({ variant, keyPrefix }))),
)(
  'a client of $variant.name with the prefix $keyPrefix is refused until its user may select the database',
  async ({ variant, keyPrefix }) => {
    await using server = await startRedis()
    await forbidSelect(server)
    await using one = await openInstance(variant, server.port, { client: { database: 3, keyPrefix } })
    const lock = one.holdfast.lock('a')
    await expect(one.holdfast.locks().next()).rejects.toThrow(REFUSAL)
    await expect(lock.acquire()).rejects.toThrow(REFUSAL)
    await expect(lock.isLocked()).rejects.toThrow(REFUSAL)
    expect(await commandCount(server, 'evalsha')).toBe(0)
    expect(codesIn(await one.holdfast.doctor())).toContain('acl-database')

    await server.send('ACL', 'SETUSER', 'default', '+select')
    await eventually(() => lock.tryAcquire().then(Boolean, () => false), 'the lock is granted')
    expect(await keyspace(server)).toEqual(['db3'])
  },
)

test.each([NODE_REDIS_6, VALKEY_GLIDE_2])('$name does not connect without its database', async (variant) => {
  await using server = await startRedis()
  await forbidSelect(server)
  await expect(open(variant, server.port, { database: 3, noReconnect: true })).rejects.toThrow()
})

test('a cluster client with a database that the servers lack is refused', async () => {
  await using cluster = await startCluster({ primaries: 1, replicas: 0 })
  const client = new Cluster([{ host: '127.0.0.1', port: cluster.port }], { redisOptions: { db: 3 } })
  await using one = instanceOver(
    client.on('error', () => undefined),
    () => client.disconnect(),
  )
  await expect(one.holdfast.lock('a').acquire()).rejects.toThrow(/could not select database 3/)
})

test('a client from an address is refused once a new connection cannot select the database', async () => {
  await using server = await startRedis()
  await using holdfast = await connect(`${server.url}/3`)
  await holdfast.lock('a').using(() => undefined)
  await forbidSelect(server)
  await server.send('CLIENT', 'KILL', 'TYPE', 'normal')
  await expect(holdfast.lock('a').acquire()).rejects.toThrow(REFUSAL)
})

test.each([IOREDIS_5, IOREDIS_6])(
  'with $name, the reply to an acquire that was resent to database 0 is not believed',
  async (variant) => {
    await using server = await startRedis()
    using proxy = await startProxy({ port: server.port })
    await using one = await openInstance(variant, proxy.port, { client: { database: 3 } })
    await one.holdfast.lock('a').using(() => undefined)
    await forbidSelect(server)
    proxy.dropRequest('EVALSHA', 1)
    await expect(one.holdfast.lock('a').acquire()).rejects.toThrow(REFUSAL)
  },
)

test('a new connection that is ready before its SELECT is answered carries no acquire', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  const options = { db: 3, enableReadyCheck: false, disableClientInfo: true } as const
  const client = new Redis(proxy.port, '127.0.0.1', options).on('error', () => undefined)
  await using one = instanceOver(client, () => client.disconnect())
  const lock = one.holdfast.lock('a')
  await lock.using(() => undefined)
  await forbidSelect(server)
  // The first SELECT belongs to the handshake, and the second is Holdfast's.
  let selects = 0
  const answer = proxy.holdReplies(({ request }) => request?.name === 'SELECT' && ++selects === 2)
  const isReady = new Promise((resolve) => client.once('ready', resolve))
  proxy.cutAll()
  await isReady
  const attempt = lock.acquire()
  await setImmediate()
  answer.release()
  await expect(attempt).rejects.toThrow(REFUSAL)
  expect(await server.send('EXISTS', 'a')).toBe(0)
})

test('the connection for WAIT carries no acquire unless it has selected the database', async () => {
  await using servers = await startReplicas({ replicas: 1 })
  const { primary } = servers
  await using one = await openInstance(IOREDIS_6, primary.port, { client: { database: 3 } })
  await one.holdfast.lock('a').isLocked()
  await forbidSelect(primary)
  await expect(one.holdfast.lock('a').acquire({ waitTime: 3_000 })).rejects.toThrow(/select/)
  expect(await commandCount(primary, 'wait')).toBe(0)
})

test('a connection that is opened during a slow script is replaced before anything is resent', async () => {
  await using server = await startRedis({ args: ['--busy-reply-threshold', '10'] })
  using proxy = await startProxy({ port: server.port })
  // Without a ready check, only SELECT shows that the server is busy.
  const client = new Redis(proxy.port, '127.0.0.1', { db: 3, enableReadyCheck: false })
  await using one = instanceOver(
    client.on('error', () => undefined),
    () => client.disconnect(),
  )
  const { holdfast } = one
  await holdfast.lock('a').using(() => undefined)
  const slowScript = server.send('EVAL', 'while true do end', 0).catch(() => undefined)
  await eventually(
    () =>
      server.send('PING').then(
        () => false,
        () => true,
      ),
    'the server is busy',
  )
  const before = proxy.accepted
  proxy.dropRequest('EVALSHA', 1)
  const lease = holdfast.lock('a').acquire({ waitTime: 30_000 })
  await eventually(() => proxy.accepted >= before + 2, 'the refused connection is replaced')
  await server.send('SCRIPT', 'KILL')
  await Promise.all([slowScript, lease])
  expect(await keyspace(server)).toEqual(['db3'])
})
