/** The number of commands and messages that each operation costs. */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { ManualClock, type ExclusiveLock, type Holdfast } from '../../src/index.ts'
import { simulateEachTest } from '../sim/each-test.ts'
import {
  IOREDIS_5,
  IOREDIS_6,
  NODE_REDIS_5,
  NODE_REDIS_6,
  open,
  VALKEY_GLIDE_2,
} from '../stores/redis/clients/variants.ts'
import { eventually } from '../support/eventually.ts'
import { openFixture } from './support/fixture.ts'
import type { Proxy } from '../support/proxy.ts'

simulateEachTest()

const NAME = 'orders:42'
const LONG_LEASE = { lockWatchdogTimeout: 3_600_000 }

/** Counts the commands that the proxy has seen, by name. */
function sent(proxy: Proxy): Record<string, number> {
  return Object.fromEntries(proxy.requests.map(({ name }) => [name.toLowerCase(), proxy.count(name)]))
}

describe.each([IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('an uncontended acquire and release send two scripts and nothing else', async () => {
    await using fixture = await openFixture()
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    // Holdfast asks for the number of replicas again after a second, which a pause on real time would reach.
    const clock = new ManualClock()
    const holdfast = fixture.holdfast({ clock }, client.raw as object)
    const uses: readonly ((lock: ExclusiveLock) => Promise<unknown>)[] = [
      (lock) => lock.using(() => undefined),
      (lock) => lock.tryUsing({ waitTime: 1_000 }, () => undefined),
      (lock) => lock.acquire({ leaseTime: 60_000 }).then((lease) => lease.release()),
      (lock) => lock.tryAcquire().then((lease) => lease?.release()),
    ]
    const takeCommands = () => proxy.requests.splice(0).map(({ name }) => name.toLowerCase())
    for (const family of ['lock', 'mutex'] as const) {
      await holdfast[family]('the first one teaches the script').using(() => undefined)
      takeCommands()
      for (const [index, use] of uses.entries()) {
        await use(holdfast[family](`${family} ${index}`))
        expect(takeCommands()).toEqual(['evalsha', 'evalsha'])
      }
      // No command follows later either.
      await clock.advance(100)
      await sleep(100)
      expect(takeCommands()).toEqual([])
    }
  })
})

describe.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('five waiters in one process share their subscriptions, and only the first waiter retries the acquire', async () => {
    await using fixture = await openFixture()
    const proxy = await fixture.proxy()
    const holder = fixture.holdfast(LONG_LEASE, fixture.ioredis({ port: proxy.port }))
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    // No time passes, so the instance does not use up its time for hand-offs.
    const holdfast = fixture.holdfast({ ...LONG_LEASE, clock: new ManualClock() }, client.raw as object)
    const woken = fixture.record('holdfast:wakeup')
    const waits = fixture.record('holdfast:acquire:wait')

    // Warm up: open the subscriber connection, and cache the scripts and the holder's presence record.
    const warm = await holder.lock('warm').acquire()
    const warming = holdfast.lock('warm').using(() => undefined)
    await eventually(() => proxy.count('SUBSCRIBE') === 2, 'the waiter has subscribed')
    await eventually(() => proxy.count('GET') === 1, 'the waiter has looked up the holder')
    await warm.release()
    await warming
    const held = await holder.lock(NAME).acquire()
    proxy.requests.length = 0
    woken.length = 0
    waits.length = 0

    // Only the first of these waiters sends attempts.
    const waiting = Array.from({ length: 5 }, () =>
      holdfast.lock(NAME).using({ pollInterval: 3_600_000 }, () => undefined),
    )
    await eventually(() => waits.length === 5, 'all calls are waiting')
    await eventually(() => woken.some(({ cause }) => cause === 'resync'), 'the subscription is confirmed')
    await eventually(() => proxy.count('EVALSHA') >= 3, 'the retries have been sent')
    await held.release()
    await Promise.all(waiting)
    const { evalsha = 0, subscribe, ...rest } = sent(proxy)
    expect(rest).toEqual({})
    // The releases, and the instance's own channel.
    expect(subscribe).toBe(2)
    // The first attempt, a retry after each subscription and the holder's release. Then at most one attempt and one
    // release per waiter, less their local hand-offs, of which there is at least one.
    expect(evalsha).toBeLessThanOrEqual(3 + 1 + 5 * 2 - 1)
    expect(woken.map(({ cause }) => cause)).toContain('message')
  })
})

// Writers that are behind poll the waitlist, so the count is exact only on simulated time, which valkey-glide cannot use.
describe.each([IOREDIS_6, NODE_REDIS_6])('with $name', (variant) => {
  test('fault 79: releasing a write lock causes one attempt by the first writer, although the release publishes two messages', async () => {
    await using fixture = await openFixture()
    const holder = fixture.holdfast(LONG_LEASE)
    const others: Holdfast[] = []
    for (let i = 0; i < 3; i++) {
      const client = await open(variant, fixture.port)
      fixture.defer(() => client.destroy())
      others.push(fixture.holdfast(LONG_LEASE, client.raw as object))
    }
    const woken = fixture.record('holdfast:wakeup')
    const held = await holder.readWriteLock(NAME).write.acquire()
    const controller = new AbortController()
    const { signal } = controller
    const waiting = others.map((each) =>
      each.readWriteLock(NAME).write.acquire({ signal, pollInterval: 3_600_000 }),
    )
    await eventually(
      () => woken.filter(({ cause }) => cause === 'resync').length >= 3,
      'each has its subscription confirmed',
    )
    await sleep(100)
    await fixture.resetCallCounts()
    await held.release()
    const first = await Promise.race(waiting)
    await sleep(100)
    // The release, the first writer's attempt, and that of the writer whose turn comes next.
    expect((await fixture.callCounts()).get('evalsha')).toBe(1 + 2)
    controller.abort()
    await Promise.allSettled(waiting)
    await first.release()
  })
})

test('a waiter is woken by the release message, not by the TTL', async () => {
  await using fixture = await openFixture()
  const woken = fixture.record('holdfast:wakeup')
  const holder = fixture.holdfast()
  const holdfast = fixture.holdfast()
  const held = await holder.lock(NAME).acquire({ leaseTime: 60_000 })
  const got = holdfast.lock(NAME).using(() => undefined)
  await eventually(() => woken.some(({ cause }) => cause === 'resync'), 'the waiter subscribes')
  await sleep(20)
  await held.release()
  await got
  expect(woken.at(-1)?.cause).toBe('message')
  expect(woken.map(({ cause }) => cause)).not.toContain('expiry')
})

test('renewing 1,000 locks takes about 10 script calls per renewal interval', async () => {
  await using fixture = await openFixture()
  const renewed = fixture.record('holdfast:renew:ok')
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: 6_000 })
  const leases = await Promise.all(
    Array.from({ length: 1_000 }, (_, index) => holdfast.lock(`name:${index}`).acquire()),
  )
  const renewAll = async (): Promise<number> => {
    await fixture.resetCallCounts()
    renewed.length = 0
    await eventually(() => new Set(renewed.map(({ owner }) => owner)).size === 1_000, 'all are renewed')
    return fixture.scriptCount()
  }
  // The script is not cached in the first round, so each of the ten batches is sent twice.
  expect(await renewAll()).toBeLessThanOrEqual(24)
  expect(await renewAll()).toBeLessThanOrEqual(12)
  expect(leases.every(({ held }) => held)).toBe(true)
})

test('locks acquired at different times are renewed in shared batches', async () => {
  await using fixture = await openFixture()
  const renewed = fixture.record('holdfast:renew:ok')
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: 3_000 })
  // Spread the acquires over a whole renewal period.
  for (let index = 0; index < 300; index++) {
    await holdfast.lock(`name:${index}`).acquire()
    if (index % 3 === 0) await sleep(9)
  }
  renewed.length = 0
  await fixture.resetCallCounts()
  await eventually(() => renewed.length >= 900, 'three periods')
  const periods = renewed.length / 300
  // A batch includes every lease that is due within a tenth of the period.
  expect((await fixture.scriptCount()) / periods).toBeLessThanOrEqual(12)
})

test.each(['lock', 'mutex'] as const)(
  '500 waiters for one %s in one process send fewer than 5 commands per second',
  async (family) => {
    await using fixture = await openFixture()
    const holder = fixture.holdfast()
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
    const held = await holder[family](NAME).acquire({ leaseTime: 60_000 })
    const controller = new AbortController()
    setMaxListeners(0, controller.signal)
    const waiting = Promise.allSettled(
      Array.from({ length: 500 }, () => holdfast[family](NAME).acquire({ signal: controller.signal })),
    )
    await eventually(() => holdfast.stats().waiting === 500, 'all calls are waiting')
    // Connecting and subscribing come first.
    await sleep(100)
    const before = proxy.count()
    await sleep(3_000)
    expect((proxy.count() - before) / 3).toBeLessThan(5)
    controller.abort()
    const endings = await waiting
    expect(endings.every(({ status }) => status === 'rejected')).toBe(true)
    await held.release()
  },
)
