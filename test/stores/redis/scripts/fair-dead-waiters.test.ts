/**
 * How the fair lock scripts remove dead waiters. The script fixture subscribes to all channels, so no waiter is dead
 * there.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { remainderOf } from '../../../support/ttl.ts'
import { channel, CLIENT, deadlines, lock, queue, START } from './fair-names.ts'
import { evaluate } from './fixture.ts'

let server: RedisServer
let redis: Raw

beforeAll(async () => {
  server = await startRedis()
  redis = await raw(server.port)
})
afterAll(async () => {
  await redis[Symbol.asyncDispose]()
  await server.stop()
})
beforeEach(() => redis.command('FLUSHALL'))

const DAY_MS = 86_400_000
const [EXPIRED, LATER] = [START - 1, START + 1]
const common = { lock, queue, deadlines, channel, publish: 'PUBLISH', nowMs: START }
const waiting = { ...common, tombstone: 'tombstone', scratch: 'scratch', waitMs: 1_000, pollMs: 1_000 }

const acquire = (owner: string, join = 1) =>
  evaluate(redis, scripts.fairAcquire, {
    ...waiting,
    owner,
    leaseMs: 60_000,
    join,
    wasQueued: 0,
    entryAgeMs: 0,
  })
const abandon = (owner: string) => evaluate(redis, scripts.fairAbandon, { ...waiting, owner, tombstoneMs: 0 })
const skip = (owner: string, publish = 'PUBLISH') =>
  evaluate(redis, scripts.fairSkip, { ...common, owner, publish })

/** Queues the waiters with these deadlines and without a TTL, as Redisson does. */
async function seed(waiters: Readonly<Record<string, number>>): Promise<void> {
  for (const [owner, deadline] of Object.entries(waiters)) {
    await redis.command('RPUSH', queue, owner)
    await redis.command('ZADD', deadlines, deadline, owner)
  }
}

async function skipFirst(waiters: Readonly<Record<string, number>>, publish?: string): Promise<void> {
  await seed(waiters)
  await skip(Object.keys(waiters)[0] ?? '', publish)
}

describe('the fair/skip script', () => {
  test('keeps a subscribed first waiter queued, and notifies that waiter if the lock is free', async () => {
    const messages = await redis.subscribe(`${channel}:a:1`, `${channel}:a:2`)
    const skipped = async (owner: string) => [
      scripts.fairSkip.decode(await skip(owner)),
      await messages.take(),
    ]
    const kept = { outcome: 'kept' }
    await acquire(`${CLIENT}:1`)
    await seed({ 'a:1': LATER })
    expect(await skipped('a:1')).toEqual([kept, []])
    await redis.command('DEL', lock)
    expect(await skipped('a:1')).toEqual([kept, [{ channel: `${channel}:a:1`, payload: '0' }]])
    expect(await redis.command('LRANGE', queue, 0, -1)).toEqual(['a:1'])
    expect(await skipped('a:2')).toEqual([kept, []])
    messages.close()
  })

  test('keeps the first waiter queued if publishing fails', async () => {
    await skipFirst({ 'a:1': LATER }, 'NOT-A-COMMAND')
    expect(await redis.command('LRANGE', queue, 0, -1)).toEqual(['a:1'])
  })

  test('removes the entries and deadlines of a dead client, and of no other', async () => {
    await skipFirst({ 'a:1': LATER, 'ab:1': LATER, 'a:2': LATER })
    expect(await redis.command('LRANGE', queue, 0, -1)).toEqual(['ab:1'])
    expect(await redis.command('ZRANGE', deadlines, 0, -1)).toEqual(['ab:1'])
  })

  test("notifies only the first unexpired waiter among other clients' waiters", async () => {
    const messages = await redis.subscribe(`${channel}:c:1`, `${channel}:c:2`)
    await skipFirst({ 'a:1': EXPIRED, 'b:1': EXPIRED, 'c:1': LATER, 'c:2': LATER })
    expect(await messages.take()).toEqual([{ channel: `${channel}:c:1`, payload: '0' }])
  })
})

describe("the TTL of a fair lock's queue", () => {
  const ttls = () => Promise.all([queue, deadlines].map((key) => redis.command('PTTL', key)))

  test.each([
    { step: 'a waiter joins', run: () => acquire('c:1'), lastMs: 3 * DAY_MS + 1_000 },
    { step: 'the first waiter gets the lock', run: () => acquire('a:1'), lastMs: 3 * DAY_MS - 1_000 },
    { step: 'the first waiter gives up', run: () => abandon('a:1'), lastMs: 3 * DAY_MS - 1_000 },
    { step: 'the first waiter is skipped', run: () => skip('a:1'), lastMs: 3 * DAY_MS },
  ])('ends a day after the last deadline once $step', async ({ run, lastMs }) => {
    await seed({ 'a:1': START + DAY_MS, 'b:1': START + 3 * DAY_MS })
    const startedAtMs = Date.now()
    await run()
    const expected = remainderOf(lastMs + DAY_MS, startedAtMs)
    expect(await ttls()).toEqual([expected, expected])
  })

  test.each([
    { leftMs: [0.6 * DAY_MS, 0.6 * DAY_MS], afterMs: 0.6 * DAY_MS },
    { leftMs: [0.4 * DAY_MS, DAY_MS], afterMs: DAY_MS + 1 },
    { leftMs: [DAY_MS, 0.4 * DAY_MS], afterMs: DAY_MS + 1 },
  ])('is $afterMs ms after a poll that finds $leftMs', async ({ leftMs, afterMs }) => {
    await seed({ 'a:1': LATER, 'b:1': LATER })
    const startedAtMs = Date.now()
    for (const [i, key] of [queue, deadlines].entries()) await redis.command('PEXPIRE', key, leftMs[i] ?? 0)
    await acquire('b:1')
    const expected = remainderOf(afterMs, startedAtMs)
    expect(await ttls()).toEqual([expected, expected])
  })

  test.each([
    { what: 'long past', deadline: START - 3 * DAY_MS, ttlMs: DAY_MS },
    { what: 'beyond the largest TTL', deadline: 1e19, ttlMs: 2 ** 52 + DAY_MS },
  ])('stays valid if the last deadline is $what', async ({ deadline, ttlMs }) => {
    await seed({ 'a:1': deadline })
    const startedAtMs = Date.now()
    await abandon('b:1')
    const expected = remainderOf(ttlMs, startedAtMs)
    expect(await ttls()).toEqual([expected, expected])
  })

  test('costs a single attempt on a busy lock no write', async () => {
    await acquire(`${CLIENT}:1`)
    await redis.command('CONFIG', 'SET', 'min-replicas-to-write', 1)
    onTestFinished(async () => {
      await redis.command('CONFIG', 'SET', 'min-replicas-to-write', 0)
    })
    expect(scripts.fairAcquire.decode(await acquire('b:1', 0))).toMatchObject({ outcome: 'busy' })
  })
})
