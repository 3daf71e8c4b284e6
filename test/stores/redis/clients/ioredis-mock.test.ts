/** Clients of the real ioredis-mock. test/e2e/package has the tests that replace the module ioredis with it. */
import { Redis } from 'ioredis'
import RedisMock from 'ioredis-mock'
import { describe, expect, onTestFinished, test } from 'vitest'
import {
  createHoldfast,
  ManualClock,
  RedisGuard,
  type Holdfast,
  type HoldfastOptions,
} from '../../../../src/index.ts'
import { parseAddressOf } from '../../../../src/stores/address/address.ts'
import { storeOfMockClient, storeOfMockLibrary } from '../../../../src/stores/redis/clients/ioredis/mock.ts'
import { startRedis } from '../../../support/server.ts'

function open(client: object, options?: HoldfastOptions): Holdfast {
  const holdfast = createHoldfast(client, options)
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

describe('a client of ioredis-mock', () => {
  test.for<[string, () => object]>([
    ['a plain one', () => new RedisMock()],
    ['one that has not connected', () => new RedisMock({ lazyConnect: true })],
    ['one of a subclass', () => new (class Cache extends RedisMock {})()],
    ['a cluster', () => new RedisMock.Cluster([{ host: 'a', port: 1 }])],
    ['one that was given a `status`', () => Object.assign(new RedisMock(), { status: 'ready' })],
  ])('takes locks: %s', async ([, create]) => {
    const lock = open(create()).lock('a')
    expect(await lock.using(() => lock.tryAcquire())).toBeNull()
  })

  test.for<[string, boolean, (first: Redis) => Redis]>([
    ['the same host and port', true, () => new RedisMock('redis://a.b:1')],
    ['its duplicate', true, (first) => first.duplicate()],
    ['another host', false, () => new RedisMock(1, 'a-b')],
    ['another port', false, () => new RedisMock(2, 'a.b')],
    ['another database', false, () => new RedisMock(1, 'a.b', { db: 1 })],
    ['another keyPrefix', false, () => new RedisMock(1, 'a.b', { keyPrefix: 'other:' })],
  ])('shares locks exactly if it shares data: %s', async ([title, isShared, create]) => {
    const first = new RedisMock(1, 'a.b')
    const second = create(first)
    await first.set(title, 'data')
    await open(first).lock('a').acquire()

    expect(await second.exists(title)).toBe(Number(isShared))
    expect(await open(second).lock('a').isLocked()).toBe(isShared)
  })

  test('puts its keyPrefix before the names, as a real client does', async () => {
    const prefixed = open(new RedisMock({ keyPrefix: 'shop:' }))
    await prefixed.lock('a').acquire()
    expect(await open(new RedisMock()).lock('shop:a').isLocked()).toBe(true)
    expect(await Array.fromAsync(prefixed.locks())).toMatchObject([{ name: 'a' }])
  })

  test('can have a mock as `subscriber`, and wakes a waiter on a ManualClock', async () => {
    const clock = new ManualClock()
    const client = new RedisMock({ host: 'manual-clock' })
    const lease = await open(client, { clock }).lock('a').acquire()
    const waiting = open(client, { clock, subscriber: client.duplicate() }).lock('a').acquire()
    await clock.advance(0)
    await lease.release()
    expect((await waiting).held).toBe(true)
  })

  test('is refused with an option that a real client is refused with', () => {
    expect(() => createHoldfast(new RedisMock(), { table: 'locks' })).toThrow(/table/)
  })

  test('is refused by RedisGuard', () => {
    expect(() => new RedisGuard(new RedisMock())).toThrow(/a mock cannot run Holdfast's Lua scripts/)
  })
})

test('a client of ioredis-mock 8.9 shares the store of its address', () => {
  // That version lacks this method, and has no database in its `keyData`.
  class OldMock extends RedisMock {}
  const client = Object.assign(new OldMock(1, 'a'), { keyData: 'a:1', _signalModifiedKey: undefined })
  Object.assign(OldMock.prototype, { _signalModifiedKey: undefined })

  expect(storeOfMockClient(client)?.name).toBe('ioredis-mock a:1/0')
  expect(storeOfMockLibrary(OldMock, parseAddressOf('redis://a:1', 'redis'))?.name).toBe('ioredis-mock a:1/0')
})

test('a real client keeps its locks in Redis, even if it is named like the mock', async () => {
  const server = await startRedis()
  onTestFinished(() => server.stop())
  const client = new (class RedisMock extends Redis {
    readonly keyData = 'localhost:6379/0'
  })(server.url)
  onTestFinished(() => client.disconnect())

  await open(client).lock('a').acquire()

  expect(await client.exists('a')).toBe(1)
})

test.for<[string, (key: string | symbol) => unknown]>([
  ['takes missing members from a mock', (key): unknown => Reflect.get(new RedisMock(), key)],
  ['throws for a missing member', (key) => expect.unreachable(String(key))],
])('a Proxy of a real client is no mock, even if it %s', ([, getMissing]) => {
  const client = new Proxy(new Redis({ lazyConnect: true }), {
    get: (target, key): unknown => (key in target ? Reflect.get(target, key) : getMissing(key)),
  })
  expect(storeOfMockClient(client)).toBeUndefined()
})

describe('the module ioredis', () => {
  const storeOf = (library: unknown, url = 'redis://a') =>
    storeOfMockLibrary(library, parseAddressOf(url, 'redis'))

  test('is recognised as the mock, whichever export that is', async () => {
    for (const library of [RedisMock, { default: RedisMock }, { Redis: RedisMock }])
      expect(storeOf(library)).toBeDefined()
    expect(storeOf(await import('ioredis'))).toBeUndefined()
  })

  test.for<[string, object | undefined]>([
    ['redis://a', undefined],
    ['redis://user:password@a:1', undefined],
    ['rediss://a:1/2', undefined],
    ['redis://[::1]:1', undefined],
    ['redis+cluster://a:1,b:2', new RedisMock.Cluster([{ host: 'a', port: 1 }])],
    ['redis+sentinel://a:1/main', new RedisMock({ sentinels: [{ host: 'a', port: 1 }], name: 'main' })],
  ])('if mocked, gives %s the store of a mock client for the same servers', ([url, client]) => {
    expect(storeOf(RedisMock, url)?.name).toBe(storeOfMockClient(client ?? new RedisMock(url))?.name)
  })
})
