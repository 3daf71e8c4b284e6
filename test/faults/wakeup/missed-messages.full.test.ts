/** Wake-up messages that are published before the subscription, or while it is down. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import {
  IOREDIS_5,
  IOREDIS_6,
  NODE_REDIS_5,
  NODE_REDIS_6,
  open,
  VALKEY_GLIDE_2,
} from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy, Request } from '../../support/proxy.ts'
import { channelOf, openFixture, type RedisFixture } from '../support/fixture.ts'

simulateEachTest()

const NAME = 'orders:42'
/** A subscribed waiter does not poll within the duration of a test. */
const NO_POLLING = { pollInterval: 3_600_000 }
/** Leases outlast the test, so an expiry cannot wake a waiter. */
const LONG_LEASE = { lockWatchdogTimeout: 3_600_000 }

function attempts({ name, argv }: Request): boolean {
  return name === 'EVALSHA' && argv[3] === NAME
}

async function subscribers(fixture: RedisFixture, name: string = NAME): Promise<number> {
  const [, count] = (await fixture.command('PUBSUB', 'NUMSUB', channelOf(name))) as [string, number]
  return count
}

/** Starts a waiter and resolves once it has subscribed. */
async function startWaiter(
  fixture: RedisFixture,
  holdfast: Holdfast,
): Promise<{ readonly got: Promise<unknown> }> {
  const got = holdfast.lock(NAME).acquire(NO_POLLING)
  got.catch(() => undefined)
  await eventually(async () => (await subscribers(fixture)) === 1, 'the waiter subscribes')
  return { got }
}

/** Resolves once the waiter has sent no attempt for 100 ms. */
async function untilAsleep(proxy: Proxy): Promise<void> {
  await eventually(async () => {
    const before = proxy.count(attempts)
    await sleep(100)
    return before > 0 && proxy.count(attempts) === before
  }, 'the waiter is idle')
}

/** Repeats a handover from the holder to the waiter until a message is what wakes the waiter. */
async function untilMessagesArrive(fixture: RedisFixture, holder: Holdfast, waiter: Holdfast): Promise<void> {
  const woken = fixture.record('holdfast:wakeup')
  await eventually(async () => {
    const before = woken.length
    const held = await holder.lock(NAME).acquire()
    const { got } = await startWaiter(fixture, waiter)
    // Without this pause, the attempt after subscribing could find the lock free every time.
    await sleep(30)
    await held.release()
    await got
    await waiter.lock(NAME).forceRelease()
    return woken.slice(before).at(-1)?.cause === 'message'
  }, 'a message wakes the waiter')
}

test('fault 44: a waiter does not miss a release between its failed attempt and its subscription', async () => {
  await using fixture = await openFixture()
  const holder = await fixture.holdfast(LONG_LEASE).lock(NAME).acquire()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast(LONG_LEASE, fixture.ioredis({ port: proxy.port }))
  const confirmations = proxy.holdReplies('SUBSCRIBE')
  const got = holdfast.lock(NAME).acquire(NO_POLLING)
  await confirmations.caught()

  // Delay a 'busy' reply so that the lock is released while it is in transit.
  const answers = proxy.holdReplies(({ request }) => request !== undefined && attempts(request))
  await answers.caught()
  await holder.release()
  confirmations.release()
  const channels = async () => (await fixture.command('PUBSUB', 'CHANNELS')) as string[]
  await eventually(async () => (await channels()).length > 0, 'the waiter is subscribed')
  await fixture.command('PING')
  answers.release()
  expect((await got).held).toBe(true)
})

test('fault 44: a waiter retries when its subscription is confirmed', async () => {
  await using fixture = await openFixture()
  const holder = await fixture.holdfast(LONG_LEASE).lock(NAME).acquire()
  const proxy = await fixture.proxy()
  const woken = fixture.record('holdfast:wakeup')
  const holdfast = fixture.holdfast(LONG_LEASE, fixture.ioredis({ port: proxy.port }))
  const requests = proxy.holdRequests('SUBSCRIBE')
  const got = holdfast.lock(NAME).acquire(NO_POLLING)
  await requests.caught()
  expect(await subscribers(fixture)).toBe(0)
  requests.release()
  await eventually(() => woken.some(({ cause }) => cause === 'resync'), 'the waiter retries')
  await holder.release()
  expect((await got).held).toBe(true)
})

test('fault 44: a waiter polls until its subscription is confirmed', async () => {
  await using fixture = await openFixture()
  const holder = await fixture.holdfast(LONG_LEASE).lock(NAME).acquire()
  const proxy = await fixture.proxy()
  proxy.holdRequests('SUBSCRIBE')
  const holdfast = fixture.holdfast(LONG_LEASE, fixture.ioredis({ port: proxy.port }))
  const got = holdfast.lock(NAME).acquire(NO_POLLING)
  await eventually(() => proxy.count('SUBSCRIBE') === 1, 'the waiter sends SUBSCRIBE')
  await holder.release()
  expect((await got).held).toBe(true)
  expect(await subscribers(fixture)).toBe(0)
})

describe.each([IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('fault 45: a disconnected subscriber resubscribes, and a release in the meantime is not missed', async () => {
    await using fixture = await openFixture()
    const holder = fixture.holdfast(LONG_LEASE)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast(LONG_LEASE, client.raw as object)
    await untilMessagesArrive(fixture, holder, holdfast)

    // Kill the subscriber connection and hold back the SUBSCRIBE of its replacement.
    const held = await holder.lock(NAME).acquire()
    const { got } = await startWaiter(fixture, holdfast)
    await untilAsleep(proxy)
    const gap = proxy.holdRequests('SUBSCRIBE')
    await fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(async () => (await subscribers(fixture)) === 0, 'no subscriber remains')
    await held.release()
    await got
    await holdfast.lock(NAME).forceRelease()
    gap.release()
    await untilMessagesArrive(fixture, holder, holdfast)
  })

  test('fault 45: a waiter polls if it starts waiting while the subscriber connection is down', async () => {
    await using fixture = await openFixture()
    const holder = fixture.holdfast(LONG_LEASE)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast(LONG_LEASE, client.raw as object)
    const held = await holder.lock(NAME).acquire()
    // The subscription lingers briefly after this waiter has left.
    const controller = new AbortController()
    const before = holdfast.lock(NAME).acquire({ ...NO_POLLING, signal: controller.signal })
    await eventually(async () => (await subscribers(fixture)) === 1, 'the waiter subscribes')
    controller.abort(new Error('enough'))
    await expect(before).rejects.toThrow('enough')
    proxy.holdRequests('SUBSCRIBE')
    await fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(async () => (await subscribers(fixture)) === 0, 'no subscriber remains')

    const attemptsBefore = proxy.count(attempts)
    const got = holdfast.lock(NAME).acquire(NO_POLLING)
    await eventually(() => proxy.count(attempts) > attemptsBefore + 3, 'the waiter polls')
    await held.release()
    expect((await got).held).toBe(true)
  })

  test('fault 45: waiters resubscribe after a server restart', async () => {
    await using fixture = await openFixture()
    const client = await open(variant, fixture.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast(LONG_LEASE, client.raw as object)
    await fixture.command('HSET', NAME, '0a1b2c3d-0001-4000-8000-00000000e15e:7', 1)
    const { got } = await startWaiter(fixture, holdfast)
    await fixture.server.restart()
    await fixture.reconnect()
    // The restart lost the lock, and the waiter detects that without a message.
    await got
    await holdfast.lock(NAME).forceRelease()
    await untilMessagesArrive(fixture, fixture.holdfast(LONG_LEASE), holdfast)
  })
})

test('fault 46: a waiter notices a release that happens after the command connection reconnects but before the subscriber does', async () => {
  await using fixture = await openFixture()
  const holder = await fixture.holdfast(LONG_LEASE).lock(NAME).acquire()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast(LONG_LEASE, fixture.ioredis({ port: proxy.port }))
  const { got } = await startWaiter(fixture, holdfast)
  const before = proxy.count(attempts)
  // Commands pass after the reconnect, but SUBSCRIBE is held until the gate opens.
  const gate = proxy.holdRequests('SUBSCRIBE')
  proxy.cutAll()
  await gate.caught()
  await eventually(() => proxy.count(attempts) > before, 'the command connection is restored')
  const answers = proxy.holdReplies(({ request }) => request !== undefined && attempts(request))
  await answers.caught()
  await holder.release()
  gate.release()
  await eventually(async () => (await subscribers(fixture)) === 1, 'the waiter resubscribes')
  answers.release()
  await got
})
