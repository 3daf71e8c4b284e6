/** The outcomes that release() returns, and that it never affects another owner. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { describe, expect, test } from 'vitest'
import { LeaseLostError, ManualClock, NotHeldError } from '../../../src/index.ts'
import { currentSimulation, outside } from '../../sim/core/simulation.ts'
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
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { IDLE, OTHER_OWNER, ttl, untilCompensated, SHORT_LEASE_MS } from '../support/helpers.ts'
import { answers, sends, loadScripts } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const FAMILIES = ['lock', 'mutex'] as const
type Family = (typeof FAMILIES)[number]

test.each(FAMILIES)('fault 18: a %s lease can be released from another async context', async (family) => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast()[family](NAME)
  const fromTimer = await lock.acquire()
  const outcome = await new Promise((resolve) => setTimeout(() => resolve(fromTimer.release()), 1))
  expect(outcome).toBe('released')

  // Acquired inside another lease's callback, and released in the handler of a worker's message.
  const fromMessage = await fixture
    .holdfast()
    .lock('around')
    .using(() => lock.acquire())
  const handler = currentSimulation().spawn('message handler')
  const { releasing } = await outside(async () => {
    const worker = new Worker(`require('node:worker_threads').parentPort.postMessage('now')`, { eval: true })
    const exited = once(worker, 'exit')
    await once(worker, 'message')
    // The handler has none of the async contexts of the acquire.
    const releasing = handler.run(() => fromMessage.release())
    await exited
    return { releasing }
  })
  expect(await releasing).toBe('released')
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
})

/** Replaces the lock with one held by another owner. */
async function takeOver(fixture: RedisFixture, family: Family): Promise<void> {
  await fixture.command('DEL', NAME)
  await fixture.command(...(family === 'lock' ? ['HSET', NAME, OTHER_OWNER, 1] : ['SET', NAME, OTHER_OWNER]))
  await fixture.command('PEXPIRE', NAME, 60_000)
}

test.each(FAMILIES)(
  'fault 18: the result of releasing a %s distinguishes released, expired, stolen and never acquired leases',
  async (family) => {
    await using fixture = await openFixture()
    const clock = new ManualClock()
    const lock = fixture.holdfast({ clock })[family](NAME)

    const released = await lock.acquire()
    expect(await released.release()).toBe('released')
    expect(await released.release()).toBe('released')
    expect(() => released.assertHeld()).toThrow(NotHeldError)

    const expired = await lock.acquire({ leaseTime: 10_000 })
    await clock.advance(10_000)
    expect(await expired.release()).toBe('expired')
    expect(() => expired.assertHeld()).toThrow(
      expect.objectContaining({ code: 'HOLDFAST_NOT_HELD' }) as Error,
    )
    await fixture.untilGone(NAME)
    const passed = await lock.acquire({ leaseTime: 10_000 })
    await clock.advance(10_000)
    expect(() => passed.assertHeld()).toThrow(expect.objectContaining({ reason: 'expired' }) as Error)
    await passed.release()
    await fixture.untilGone(NAME)

    const stolen = await lock.acquire()
    await takeOver(fixture, family)
    expect(await stolen.release()).toBe('stolen')
    const robbed = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS })[family]('another')
    const lease = await robbed.acquire()
    await fixture.command('DEL', 'another')
    await eventually(() => !lease.held, 'the loss is noticed')
    expect(() => lease.assertHeld()).toThrow(expect.objectContaining({ reason: 'stolen' }) as Error)
    await expect(lease.extend(1_000)).rejects.toThrow(LeaseLostError)

    // A failed attempt returns no lease, so there is nothing to release.
    expect(await lock.tryAcquire()).toBeNull()
  },
)

test.each(['ioredis', 'node-redis'] as const)(
  'fault 20: release() of an expired lease returns without waiting for the server (%s)',
  async (library) => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const clock = new ManualClock()
    const client =
      library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
    const holdfast = fixture.holdfast({ clock }, client)
    const lease = await holdfast.lock(NAME).acquire({ leaseTime: 10_000 })
    await clock.advance(10_000)
    // The release must resolve although the proxy blocks every request.
    const gate = proxy.holdRequests()
    expect(await lease.release()).toBe('expired')
    gate.release()
    await fixture.untilGone(NAME)
    expect(proxy.count(sends('release'))).toBe(1)

    // The key is deleted before the lease ends, so the release needs one round trip to find out.
    const early = await holdfast.lock(NAME).acquire({ leaseTime: 10_000 })
    await fixture.command('DEL', NAME)
    expect(await early.release()).toBe('stolen')
    expect(proxy.count(sends('release'))).toBe(2)
    expect(holdfast.stats()).toEqual(IDLE)
  },
)

test('fault 21: release() returns after commandTimeout even if the acquire had unlimited waitTime', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ unavailableAfter: Infinity, commandTimeout: 200 })
  const lock = holdfast.lock(NAME)
  const expired = await lock.acquire({ waitTime: Infinity, leaseTime: 150 })
  const held = await holdfast.lock('another').acquire({ waitTime: Infinity })
  const controller = new AbortController()
  const third = await holdfast.lock('a third').acquire({ signal: controller.signal })
  await eventually(() => !expired.held, 'the lease expires')
  controller.abort()

  fixture.server.pause()
  expect(await expired.release()).toBe('expired')
  expect(await held.release()).toBe('unknown')
  expect(await third.release()).toBe('unknown')
  expect(
    await holdfast
      .lock(NAME)
      .tryUsing(() => 'in vain')
      .catch((error: unknown) => error),
  ).toMatchObject({
    code: 'HOLDFAST_UNAVAILABLE',
  })
  fixture.server.resume()
  // Unanswered releases are retried in the background.
  await untilCompensated(holdfast)
  for (const name of [NAME, 'another', 'a third']) await fixture.untilGone(name)
})

test.each(FAMILIES)(
  "fault 22: releasing a stolen %s leaves the next owner's key unchanged",
  async (family) => {
    await using fixture = await openFixture()
    const lock = fixture.holdfast()[family](NAME)
    const late = [
      await lock.acquire(),
      await takenAfterRemoval(fixture, family, { minHold: 5_000 }),
      await takenAfterRemoval(fixture, family, { leaseTime: 20_000 }),
    ]
    await takeOver(fixture, family)
    const image = await fixture.command('DUMP', NAME)
    const messages = fixture.record('holdfast:release')
    for (const lease of late) expect(await lease.release()).toBe('stolen')
    expect(messages.map(({ outcome }) => outcome)).toEqual(['stolen', 'stolen', 'stolen'])
    expect(await fixture.command('DUMP', NAME)).toEqual(image)
    expect(await ttl(fixture, NAME)).toBeGreaterThan(59_000)
    expect(await lock.tryAcquire()).toBeNull()
  },
)

async function takenAfterRemoval(fixture: RedisFixture, family: Family, options: object) {
  await fixture.command('DEL', NAME)
  return fixture.holdfast()[family](NAME).acquire(options)
}

describe.each([IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('fault 23: a release whose reply is lost is retried and returns "released"', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast({}, client.raw as object)
    for (const family of FAMILIES) {
      const lease = await holdfast[family](NAME).acquire()
      const before = proxy.count(sends('release'))
      proxy.dropReply(answers('release'))
      expect(await lease.release()).toBe('released')
      expect(proxy.count(sends('release')) - before).toBe(2)
      expect(await fixture.command('EXISTS', NAME)).toBe(0)
    }
    expect(holdfast.stats()).toEqual(IDLE)
  })

  test('fault 23: a nested release whose reply is lost lowers the hold count once', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const lock = fixture.holdfast({}, client.raw as object).lock(NAME)
    const outer = await lock.acquire()
    const middle = await lock.acquire({ within: outer })
    const inner = await lock.acquire({ within: middle })
    expect(await fixture.command('HGET', NAME, outer.owner)).toBe('3')
    proxy.dropReply(answers('leave'))
    expect(await inner.release()).toBe('still-held')
    expect(await fixture.command('HGET', NAME, outer.owner)).toBe('2')
    expect(await middle.release()).toBe('still-held')
    expect(outer.held).toBe(true)
    expect(Number(await fixture.command('HGET', NAME, outer.owner))).toBeGreaterThan(0)
    expect(await outer.release()).toBe('released')
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  })
})

test('fault 23: a release that is retried after the next owner has acquired returns "released" and leaves that owner\'s lock in place', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const lease = await fixture
    .holdfast({}, fixture.ioredis({ port: proxy.port }))
    .lock(NAME)
    .acquire()
  proxy.dropReply(answers('release'))
  const copies = proxy.holdRequests((request) => request.connection > 1 && sends('release')(request))
  const released = lease.release()
  await copies.caught()
  const next = await fixture.holdfast().lock(NAME).acquire()
  copies.release()
  expect(await released).toBe('released')
  expect(await fixture.command('HKEYS', NAME)).toEqual([next.owner])
})

test.each(FAMILIES)(
  'fault 28: `held` follows the local clock, while isLocked() queries the server (%s)',
  async (family) => {
    await using fixture = await openFixture()
    const clock = new ManualClock()
    const lock = fixture.holdfast({ clock })[family](NAME)
    const lease = await lock.acquire({ leaseTime: 10_000 })
    // The drift allowance is 1 % plus 2 ms.
    await clock.advance(10_000 - 102 - 1)
    expect(lease.held).toBe(true)
    expect(lease.remaining).toBe(1)
    await clock.advance(1)
    expect([lease.held, lease.remaining, lease.holdCount]).toEqual([false, 0, 0])
    // Only the manual clock advanced, so the key has not expired on the server.
    expect(await lock.isLocked()).toBe(true)
    expect(await lock.isHeldBy(lease.owner)).toBe(true)

    const gone = await fixture.holdfast()[family]('another').acquire({ leaseTime: 10_000 })
    await fixture.command('PEXPIRE', 'another', 1)
    await fixture.untilGone('another')
    expect(gone.held).toBe(true)
    expect(await fixture.holdfast()[family]('another').isLocked()).toBe(false)
    expect(await fixture.holdfast()[family]('another').isHeldBy(gone.owner)).toBe(false)
  },
)

test('fault 28: `held` turns false at the end of the lease while the server is unresponsive', async () => {
  await using fixture = await openFixture()
  const lease = await fixture.holdfast({ commandTimeout: 100 }).lock(NAME).acquire({ leaseTime: 400 })
  fixture.server.pause()
  expect(lease.held).toBe(true)
  await eventually(() => !lease.held, 'the lease expires')
  await sleep(0)
  expect(lease.signal.reason).toMatchObject({ reason: 'expired' })
  fixture.server.resume()
})

test('fault 28: `held` and `holdCount` follow each nested acquire and release', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast().lock(NAME)
  const outer = await lock.acquire()
  const inner = await lock.acquire({ within: outer })
  expect([outer.held, inner.held, outer.holdCount, inner.holdCount]).toEqual([true, true, 2, 2])
  expect(await lock.holdCount()).toBe(2)
  await inner.release()
  expect([outer.held, inner.held, outer.holdCount, inner.holdCount]).toEqual([true, false, 1, 0])
  expect(await lock.holdCount(outer.owner)).toBe(1)
  await outer.release()
  expect([outer.held, await lock.holdCount()]).toEqual([false, 0])
})
