/** Carries out the doctor's remedies for a client's settings, in the failures that they are for. */
import { once } from 'node:events'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect } from 'holdfast'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { IOREDIS_6 } from '../clients/variants.ts'
import { findingsWithCode, instanceOver, openInstance } from './fixture.ts'

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

test('with the recommended settings, ioredis does not resend a write after an outage', async () => {
  const plain = new Redis(server.url)
  await using before = instanceOver(plain, () => plain.disconnect())
  const [finding] = findingsWithCode(await before.holdfast.doctor(), 'client-offline-queue')
  const settings = [...(finding?.remedy ?? '').matchAll(/(\w+): (\w+)/g)].map(
    ([, name = '', value = '']): [string, unknown] => [name, JSON.parse(value)],
  )
  using proxy = await startProxy({ port: server.port })
  const client = new Redis(proxy.url, Object.fromEntries(settings))
  await using after = instanceOver(client, () => client.disconnect())
  await once(client, 'ready')
  client.on('error', () => undefined)

  proxy.blackHole()
  const write = Promise.allSettled([client.set('balance', 'stale')])
  await eventually(() => proxy.count('SET') === 1, 'the write has been sent')
  await server.send('SET', 'balance', 'new')
  proxy.cutAll()
  await proxy.pass()
  await write
  expect(await after.holdfast.lock('update').using(() => client.get('balance'))).toBe('new')
})

test.for([
  { socket: { socketTimeout: 60_000 }, expected: [{ severity: 'note' }] },
  { socket: { socketTimeout: 60_000, reconnectStrategy: 50 }, expected: [] },
  { socket: {}, expected: [] },
])(
  'the doctor notes whether a timeout closes node-redis for good with $socket',
  async ({ socket, expected }) => {
    const client = await createClient({ url: server.url, socket }).connect()
    await using instance = instanceOver(client, () => client.destroy())
    expect(findingsWithCode(await instance.holdfast.doctor(), 'client-timeout-closes')).toMatchObject(
      expected,
    )
  },
)

test("moving a client's prefix to Holdfast's keyPrefix keeps its locks and tokens", async () => {
  await using before = await openInstance(IOREDIS_6, server.port, { client: { keyPrefix: 'app:' } })
  await using after = await connect(server.url, { keyPrefix: 'app:' })
  const lease = await before.holdfast.fencedLock('report').acquire()
  expect(await after.fencedLock('report').tryAcquire()).toBeNull()
  expect(await after.fencedLock('report').token()).toBe(lease.token)
  await lease.release()
  expect(await after.fencedLock('report').using(({ token }) => token)).toBeGreaterThan(lease.token)
})
