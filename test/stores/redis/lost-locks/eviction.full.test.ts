/** A full server may evict a held lock, and would then grant it again. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { connect, createHoldfast, ManualClock } from 'holdfast'
import { expect, onTestFinished, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2 } from '../clients/variants.ts'
import { connectToCluster } from '../cluster/clients.ts'
import { openInstance } from '../doctor/fixture.ts'
import { commandCount } from '../replication/fixture.ts'
import { OBJECTS } from './objects.ts'

const TIMEOUT_MS = 60_000
const REFUSAL = /maxmemory-policy volatile-lru is evicting keys as young as held locks.*raise maxmemory/

/** Limits the server to 4 MB of further data, and returns a function that writes cache entries of this size. */
async function cacheOn(server: RedisServer, bytes: number): Promise<(count: number) => Promise<unknown>> {
  const client = new Redis(server.port, '127.0.0.1').on('error', () => undefined)
  onTestFinished(() => client.disconnect())
  const used = Number(/used_memory:(\d+)/.exec(await client.info())?.[1])
  await client.config('SET', 'maxmemory-policy', 'volatile-lru', 'maxmemory', used + 4_000_000)
  let next = 0
  const write = (): Promise<unknown> => client.set(`{a}${String(next++)}`, 'x'.repeat(bytes), 'EX', 3_600)
  return (count) => Promise.allSettled(Array.from({ length: count }, write))
}

/** Replaces all entries of the cache several times a second, until the test ends. */
async function churn(server: RedisServer): Promise<void> {
  const write = await cacheOn(server, 100_000)
  for (let round = 0; round < 50; round++) await write(4)
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  void (async () => {
    while (!stop.signal.aborted) await Promise.all([write(4), sleep(20)])
  })()
}

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'with $name, a new instance is refused every object with a lease, until the policy is changed',
  async (variant) => {
    await using server = await startRedis()
    await churn(server)
    await using one = await openInstance(variant, server.port, { commandTimeout: 10_000 })
    await expect(one.holdfast.lock('first').tryAcquire()).rejects.toThrow(REFUSAL)
    for (const [kind, take] of Object.entries(OBJECTS))
      await expect(take(one.holdfast, kind), kind).rejects.toThrow(REFUSAL)
    await expect(one.holdfast.lock('last').tryAcquire()).rejects.toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
      outcome: 'not-applied',
    })
    await server.send('CONFIG', 'SET', 'maxmemory-policy', 'noeviction', 'maxmemory', 0)
    expect((await one.holdfast.lock('last').acquire({ waitTime: 20_000 })).held).toBe(true)
  },
  TIMEOUT_MS,
)

test(
  'in a cluster, only the node that evicts refuses locks, and the error names it',
  async () => {
    await using cluster = await startCluster({ primaries: 2, replicas: 0 })
    const node = await cluster.primaryOf(slotOf('a'))
    await churn(node)
    await using one = await connectToCluster('ioredis 6', cluster.port)
    await expect(one.holdfast.lock('{a}lock').tryAcquire()).rejects.toThrow(`:${String(node.port)} is full`)
    expect(await one.holdfast.lock('{b}lock').tryAcquire()).not.toBeNull()
  },
  TIMEOUT_MS,
)

test(
  'a full cache that now evicts only old keys grants locks, even if it was filled in a rush',
  async () => {
    await using server = await startRedis()
    const write = await cacheOn(server, 100)
    for (let round = 0; round < 60; round++) await write(1_000)
    expect(await server.send('INFO', 'stats')).toMatch(/evicted_keys:\d{5}/)
    // Redis measures a key's age in whole seconds, so until then a lock looks as old as the cache's entries.
    await sleep(2_000)
    await using one = await openInstance(IOREDIS_6, server.port)
    for (let round = 0; round < 25; round++) {
      const [lease] = await Promise.all([one.holdfast.lock(String(round)).tryAcquire(), write(5), sleep(100)])
      expect(await lease?.release()).toBe('released')
    }
  },
  TIMEOUT_MS,
)

test.each([
  ['connect', {}, connect],
  ['connect', { leaseTime: 600_000 }, connect],
  ['createHoldfast', {}, createHoldfast],
] as const)(
  'a holder from %s(address) with %j that has learnt of a few evictions uses its lock every second',
  async (_, options, create) => {
    await using server = await startRedis()
    const write = await cacheOn(server, 1_000)
    const clock = new ManualClock()
    await using holdfast = await create(server.url, { clock, commandTimeout: 30_000, identity: false })
    await using lease = await holdfast.lock('a').acquire(options)
    // Without a TTL, the lock is not among the evicted keys.
    await server.send('PERSIST', 'a')
    await eventually(async () => {
      await write(200)
      return !String(await server.send('INFO', 'stats')).includes('evicted_keys:0')
    }, 'the server evicts')
    await server.send('CONFIG', 'SET', 'maxmemory', 0)
    const advanceUntilUsed = async (ms: number) => {
      const before = await commandCount(server, 'hexists')
      await clock.advance(ms)
      await eventually(async () => (await commandCount(server, 'hexists')) > before, 'the lock is used')
      // These replies follow those to the renewal and to INFO.
      for (let round = 0; round < 2; round++) await holdfast.lock('other').isLocked()
    }
    await advanceUntilUsed(10_000)
    for (let second = 0; second < 3; second++) await advanceUntilUsed(1_000)
    expect(lease.held).toBe(true)
  },
  TIMEOUT_MS,
)

test("a latch opens if Redisson finishes it after the server has evicted its waiter's mark", async () => {
  await using server = await startRedis({ config: ['maxmemory-policy volatile-ttl'] })
  await using holdfast = await connect(server.url, { identity: false })
  await server.send('SET', 'latch', '3')
  const wait = holdfast.countDownLatch('latch').wait()
  await eventually(
    async () => String(await server.send('INFO', 'commandstats')).includes('cmdstat_hset:calls=2'),
    'the waiter sleeps',
  )
  // A full server evicts the mark, but not the latch, which has no TTL.
  await server.send('CONFIG', 'SET', 'maxmemory', '1')
  await eventually(async () => (await server.send('DBSIZE')) === 1, 'the mark is evicted')
  await server.send('DEL', 'latch')
  await expect(wait).resolves.toBeUndefined()
})
