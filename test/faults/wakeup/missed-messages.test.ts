/** Wake-up messages that are published before the subscription, or while it is down. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import {
  IOREDIS_5,
  IOREDIS_6,
  NODE_REDIS_5,
  NODE_REDIS_6,
  open,
  VALKEY_GLIDE_2,
} from '../../stores/redis/clients/variants.js'
import { eventually } from '../../support/eventually.js'
import type { Proxy, Request } from '../../support/proxy.js'
import { channelOf, openScene, type Scene } from '../support/fixture.js'

const NAME = 'orders:42'
/** A subscribed waiter does not poll within the duration of a test. */
const NO_LOOKS = { pollInterval: 3_600_000 }
/** Leases outlast the test, so an expiry cannot wake a waiter. */
const LONG = { lockWatchdogTimeout: 3_600_000 }

function attempts({ name, argv }: Request): boolean {
  return name === 'EVALSHA' && argv[3] === NAME
}

async function subscribers(scene: Scene, name: string = NAME): Promise<number> {
  const [, count] = (await scene.command('PUBSUB', 'NUMSUB', channelOf(name))) as [string, number]
  return count
}

/** Starts a waiter and resolves once it has subscribed. */
async function startWaiter(scene: Scene, holdfast: Holdfast): Promise<{ readonly got: Promise<unknown> }> {
  const got = holdfast.lock(NAME).acquire(NO_LOOKS)
  got.catch(() => undefined)
  await eventually(async () => (await subscribers(scene)) === 1, 'the waiter subscribes')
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
async function untilMessagesArrive(scene: Scene, holder: Holdfast, waiter: Holdfast): Promise<void> {
  const woken = scene.hear('holdfast:wakeup')
  await eventually(async () => {
    const before = woken.length
    const held = await holder.lock(NAME).acquire()
    const { got } = await startWaiter(scene, waiter)
    // Without this pause, the attempt after subscribing could find the lock free every time.
    await sleep(30)
    await held.release()
    await got
    await waiter.lock(NAME).forceRelease()
    return woken.slice(before).at(-1)?.cause === 'message'
  }, 'a message wakes the waiter')
}

test('fault 44: a waiter does not miss a release between its failed attempt and its subscription', async () => {
  await using scene = await openScene()
  const holder = await scene.holdfast(LONG).lock(NAME).acquire()
  const proxy = await scene.proxy()
  const holdfast = scene.holdfast(LONG, scene.ioredis({ port: proxy.port }))
  const confirmations = proxy.holdReplies('SUBSCRIBE')
  const got = holdfast.lock(NAME).acquire(NO_LOOKS)
  await confirmations.caught()

  // Delay a 'busy' reply so that the lock is released while it is in transit.
  const answers = proxy.holdReplies(({ request }) => request !== undefined && attempts(request))
  await answers.caught()
  await holder.release()
  confirmations.release()
  await eventually(async () => (await subscribers(scene)) === 1, 'the waiter is subscribed')
  await scene.command('PING')
  answers.release()
  expect((await got).held).toBe(true)
})

test('fault 44: a waiter retries when its subscription is confirmed', async () => {
  await using scene = await openScene()
  const holder = await scene.holdfast(LONG).lock(NAME).acquire()
  const proxy = await scene.proxy()
  const woken = scene.hear('holdfast:wakeup')
  const holdfast = scene.holdfast(LONG, scene.ioredis({ port: proxy.port }))
  const requests = proxy.holdRequests('SUBSCRIBE')
  const got = holdfast.lock(NAME).acquire(NO_LOOKS)
  await requests.caught()
  expect(await subscribers(scene)).toBe(0)
  requests.release()
  await eventually(() => woken.some(({ cause }) => cause === 'resync'), 'the waiter retries')
  await holder.release()
  expect((await got).held).toBe(true)
})

test('fault 44: a waiter polls until its subscription is confirmed', async () => {
  await using scene = await openScene()
  const holder = await scene.holdfast(LONG).lock(NAME).acquire()
  const proxy = await scene.proxy()
  proxy.holdRequests('SUBSCRIBE')
  const holdfast = scene.holdfast(LONG, scene.ioredis({ port: proxy.port }))
  const got = holdfast.lock(NAME).acquire(NO_LOOKS)
  await eventually(() => proxy.count('SUBSCRIBE') === 1, 'the waiter sends SUBSCRIBE')
  await holder.release()
  expect((await got).held).toBe(true)
  expect(await subscribers(scene)).toBe(0)
})

describe.each([IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('fault 45: a disconnected subscriber resubscribes, and a release in the meantime is not missed', async () => {
    await using scene = await openScene()
    const holder = scene.holdfast(LONG)
    const proxy = await scene.proxy()
    const client = await open(variant, proxy.port)
    scene.atEnd(() => client.destroy())
    const holdfast = scene.holdfast(LONG, client.raw as object)
    await untilMessagesArrive(scene, holder, holdfast)

    // Kill the subscriber connection and hold back the SUBSCRIBE of its replacement.
    const held = await holder.lock(NAME).acquire()
    const { got } = await startWaiter(scene, holdfast)
    await untilAsleep(proxy)
    const gap = proxy.holdRequests('SUBSCRIBE')
    await scene.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(async () => (await subscribers(scene)) === 0, 'no subscriber remains')
    await held.release()
    await got
    await holdfast.lock(NAME).forceRelease()
    gap.release()
    await untilMessagesArrive(scene, holder, holdfast)
  })

  test('fault 45: a waiter that starts while the subscriber is disconnected polls', async () => {
    await using scene = await openScene()
    const holder = scene.holdfast(LONG)
    const proxy = await scene.proxy()
    const client = await open(variant, proxy.port)
    scene.atEnd(() => client.destroy())
    const holdfast = scene.holdfast(LONG, client.raw as object)
    const held = await holder.lock(NAME).acquire()
    // The subscription lingers briefly after this waiter has left.
    const controller = new AbortController()
    const before = holdfast.lock(NAME).acquire({ ...NO_LOOKS, signal: controller.signal })
    await eventually(async () => (await subscribers(scene)) === 1, 'the waiter subscribes')
    controller.abort(new Error('enough'))
    await expect(before).rejects.toThrow('enough')
    proxy.holdRequests('SUBSCRIBE')
    await scene.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(async () => (await subscribers(scene)) === 0, 'no subscriber remains')

    const asked = proxy.count(attempts)
    const got = holdfast.lock(NAME).acquire(NO_LOOKS)
    await eventually(() => proxy.count(attempts) > asked + 3, 'the waiter polls')
    await held.release()
    expect((await got).held).toBe(true)
  })

  test('fault 45: waiters resubscribe after a server restart', async () => {
    await using scene = await openScene()
    const client = await open(variant, scene.port)
    scene.atEnd(() => client.destroy())
    const holdfast = scene.holdfast(LONG, client.raw as object)
    await scene.command('HSET', NAME, '0a1b2c3d-0001-4000-8000-00000000e15e:7', 1)
    const { got } = await startWaiter(scene, holdfast)
    // Shut down cleanly. A killed server may accept and reset one more connection, after which node-redis 5
    // stays `ready` but never answers.
    await scene.command('SHUTDOWN', 'NOSAVE').catch(() => undefined)
    await eventually(() => !scene.server.running, 'the server is down')
    await scene.server.start()
    await scene.reconnect()
    // The restart lost the lock, and the waiter detects that without a message.
    await got
    await holdfast.lock(NAME).forceRelease()
    await untilMessagesArrive(scene, scene.holdfast(LONG), holdfast)
  })
})

test('fault 46: a waiter does not miss a release published after commands reconnect but before it resubscribes', async () => {
  await using scene = await openScene()
  const holder = await scene.holdfast(LONG).lock(NAME).acquire()
  const proxy = await scene.proxy()
  const holdfast = scene.holdfast(LONG, scene.ioredis({ port: proxy.port }))
  const { got } = await startWaiter(scene, holdfast)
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
  await eventually(async () => (await subscribers(scene)) === 1, 'the waiter resubscribes')
  answers.release()
  await got
})
