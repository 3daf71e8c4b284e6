/** Acquires whose reply is lost, so that they run twice or succeed after the caller has given up. */
import { describe, expect, test } from 'vitest'
import { UnavailableError } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import {
  NODE_REDIS_5,
  NODE_REDIS_6,
  IOREDIS_5,
  IOREDIS_6,
  open,
} from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import type { Reply, Request } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { untilConnected } from '../support/helpers.ts'
import { sends } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'

/** Loads the scripts into the server's cache, so that every call is one EVALSHA. */
async function warmUpScripts(fixture: RedisFixture): Promise<void> {
  const holdfast = fixture.holdfast()
  for (const lock of [holdfast.lock('teach'), holdfast.mutex('teach too')]) {
    const lease = await lock.acquire({ waitTime: 0 })
    await lease.extend(20_000)
    await lease.release()
  }
}

/** Matches a script call whose first key is `name`. */
function callsOn(name: string): (request: Request) => boolean {
  return ({ name: command, argv }) => command === 'EVALSHA' && argv[3] === name
}

function repliesFor(name: string): (reply: Reply) => boolean {
  return ({ request }) => request !== undefined && callsOn(name)(request)
}

describe.each([IOREDIS_5, IOREDIS_6])('$name, which resends unanswered commands', (variant) => {
  test('fault 29: an acquire that the client sends twice needs only one release', async () => {
    await using fixture = await openFixture()
    await warmUpScripts(fixture)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast({}, client.raw as object)
    proxy.dropReply(repliesFor(NAME))

    const lease = await holdfast.lock(NAME).acquire()
    expect(proxy.count(callsOn(NAME))).toBe(2)
    expect(await fixture.command('HGETALL', NAME)).toEqual([lease.owner, '1'])
    expect(await lease.release()).toBe('released')
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  })
})

test('fault 29: a nested acquire that runs twice raises the hold count once', async () => {
  await using fixture = await openFixture()
  await warmUpScripts(fixture)
  const proxy = await fixture.proxy()
  const lock = fixture.holdfast({}, fixture.ioredis({ port: proxy.port })).lock(NAME)

  const lease = await lock.acquire()
  proxy.dropReply(repliesFor(NAME))
  const nested = await lock.acquire({ within: lease })
  // Count only acquires, because the reconnect also triggers a renewal.
  expect(proxy.count(sends('acquire', NAME))).toBe(3)
  expect(await fixture.command('HGETALL', NAME)).toEqual([lease.owner, '2'])
  await nested.release()
  expect(await fixture.command('HGETALL', NAME)).toEqual([lease.owner, '1'])
  await lease.release()
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
})

test('fault 29: a mutex acquire that runs twice is granted', async () => {
  await using fixture = await openFixture()
  await warmUpScripts(fixture)
  const proxy = await fixture.proxy()
  const mutex = fixture.holdfast({}, fixture.ioredis({ port: proxy.port })).mutex(NAME)
  proxy.dropReply(repliesFor(NAME))

  const lease = await mutex.acquire({ waitTime: 5_000 })
  expect(proxy.count(callsOn(NAME))).toBe(2)
  expect(await fixture.command('GET', NAME)).toBe(lease.owner)
  expect(await lease.release()).toBe('released')
})

test('fault 30: an acquire that the server runs after the client timed out is undone', async () => {
  await using fixture = await openFixture()
  await warmUpScripts(fixture)
  const holdfast = fixture.holdfast({}, fixture.ioredis({ commandTimeout: 200 }))
  const lock = holdfast.lock(NAME)
  await untilConnected(holdfast)
  const released = fixture.record('holdfast:release')

  await fixture.command('CLIENT', 'PAUSE', 20_000, 'WRITE')
  await expect(lock.tryAcquire()).rejects.toMatchObject({
    code: 'HOLDFAST_UNAVAILABLE',
    outcome: 'unknown',
  })
  expect(holdfast.stats().compensating).toBe(1)
  await fixture.command('CLIENT', 'UNPAUSE')
  await eventually(() => holdfast.stats().compensating === 0, 'the acquire is undone')
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
  // The server ran both commands: a tombstone exists and the lock is free.
  expect(await fixture.command('KEYS', 'redisson_unlock_latch:*')).toHaveLength(1)
  expect(await fixture.holdfast().lock(NAME).tryAcquire()).not.toBeNull()
  expect(released).toEqual([])
})

describe.each([NODE_REDIS_5, NODE_REDIS_6])('$name, which rejects unanswered commands', (variant) => {
  test('fault 30: an acquire that was applied but whose reply was lost is undone', async () => {
    await using fixture = await openFixture()
    await warmUpScripts(fixture)
    const proxy = await fixture.proxy()
    const client = await open(variant, proxy.port)
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast({}, client.raw as object)
    proxy.dropReply(repliesFor(NAME))

    const error: unknown = await holdfast
      .lock(NAME)
      .tryAcquire()
      .catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(UnavailableError)
    expect(error).toMatchObject({ outcome: 'unknown', lock: NAME })
    await eventually(() => holdfast.stats().compensating === 0, 'the acquire is undone')
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  })
})

test.each(['lock', 'mutex'] as const)(
  'fault 30: a duplicate of a %s acquire has no effect if it arrives after the original was undone',
  async (family) => {
    await using fixture = await openFixture()
    await warmUpScripts(fixture)
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast({ commandTimeout: 300 }, fixture.ioredis({ port: proxy.port }))
    // The proxy holds the acquire, and the compensating release overtakes it on a new connection.
    const gate = proxy.holdRequests(callsOn(NAME))
    await expect(holdfast[family](NAME).tryAcquire()).rejects.toThrow(UnavailableError)
    const late = gate.held[0]
    if (late === undefined) throw new Error('the proxy held no request')
    gate.drop()
    proxy.cutAll()
    await eventually(() => holdfast.stats().compensating === 0, 'the acquire is undone')

    const reply = await proxy.sendAgain(late)
    expect(reply).toBe(-2)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  },
)
