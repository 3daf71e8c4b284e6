/** What `createHoldfast(address)` knows and checks before it connects. No test here opens a connection. */
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { createHoldfast, type Holdfast, type HoldfastOptions } from '../../src/index.ts'

const REDIS = 'redis://127.0.0.1:1'
const CLUSTER = 'redis+cluster://127.0.0.1:1'
const POSTGRES = 'postgres://127.0.0.1:1/app'
const ZOOKEEPER = 'zookeeper://127.0.0.1:1'

test.each<[string | undefined, HoldfastOptions, string]>([
  [undefined, {}, 'If the address comes from an environment variable'],
  ['', {}, 'is empty'],
  ['localhost:6379', {}, 'must begin with redis://'],
  [REDIS, { commandTimeout: -1 }, 'commandTimeout'],
  [REDIS, { resolveFrom: 'app.js' }, 'must be an absolute path'],
  [REDIS, { table: 'locks' }, 'table applies only to SQL databases'],
  [REDIS, { subscriber: {} }, 'as subscriber'],
  [POSTGRES, { batching: 'auto' }, 'batching applies only to Redis'],
  [POSTGRES, { subscriber: {} }, 'or a PostgreSQL pool'],
  ['sqlite:locks.db', { table: 'main.locks' }, 'without a schema'],
  [ZOOKEEPER, { table: 'locks' }, 'but the store is ZooKeeper'],
  [ZOOKEEPER, { zookeeper: { acl: 'creator' } }, 'needs a user and a password'],
])('the address %s with the options %j is rejected at once', (address, options, message) => {
  expect(() => createHoldfast(address as string, options)).toThrow(message)
})

test.each<[string, (holdfast: Holdfast) => unknown, string]>([
  [CLUSTER, (holdfast) => holdfast.lock('a{'), 'cannot be used in a cluster'],
  [CLUSTER, (holdfast) => holdfast.countDownLatch('{a}'), 'cannot be used in a cluster'],
  [CLUSTER, (holdfast) => holdfast.watch({ pattern: 'a*' }), 'cannot be watched in a cluster'],
  [POSTGRES, (holdfast) => holdfast.watch('a'), 'requires Redis'],
  [ZOOKEEPER, (holdfast) => holdfast.watch('a'), 'requires Redis'],
  [ZOOKEEPER, (holdfast) => holdfast.mutex('a'), 'is not supported on zookeeper'],
])('the restrictions of %s apply before connecting (%#)', (address, use, message) => {
  expect(() => use(createHoldfast(address))).toThrow(message)
})

test('a single Redis server accepts any name, and has no lock table', async () => {
  const holdfast = createHoldfast(REDIS)
  expect(holdfast.lock('a{').name).toBe('a{')
  expect(await holdfast.lockTable()).toBeUndefined()
})

test('a ticket from another kind of store is rejected before connecting', async () => {
  await using memory = createHoldfast('memory:')
  const ticket = await (await memory.lock('job').acquire()).detach({ leaseTime: 60_000 })
  await expect(createHoldfast(POSTGRES).adopt(ticket)).rejects.toThrow('but this Holdfast uses postgresql')
  await expect(createHoldfast(ZOOKEEPER).adopt(ticket)).rejects.toThrow('belongs to the session')
})

test('the defaults are those of connect()', async () => {
  await using holdfast = createHoldfast('memory:')
  await expect(holdfast.lock('a').using(() => new ReadableStream())).rejects.toThrow(TypeError)
})

test.each([POSTGRES, 'mysql://127.0.0.1:1/app'])(
  'a missing client package for %s fails the call, and is not retried',
  async (address) => {
    const resolveFrom = join(tmpdir(), 'no-packages', 'app.js')
    await using holdfast = createHoldfast(address, { resolveFrom, unavailableAfter: 600_000 })
    await expect(holdfast.lock('a').acquire()).rejects.toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
      message: expect.stringMatching(/install/i) as string,
      cause: expect.any(TypeError) as TypeError,
    })
  },
)
