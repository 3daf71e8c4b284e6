/**
 * The mutex on the server's native compare-and-delete and compare-and-set commands gives the same outcomes as
 * with Lua.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { Mutex } from '../../../../src/index.js'
import { openFixture, type RedisFixture } from '../../../faults/support/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { findCompareAndDelete } from '../../../support/native-commands.js'
import { open, VALKEY_GLIDE_2 } from '../clients/variants.js'

/** Returns a mutex whose Holdfast has already detected the native commands. */
async function nativeMutex(fixture: RedisFixture, name: string, client?: object): Promise<Mutex> {
  const mutex = fixture.holdfast({}, client).mutex(name)
  await eventually(async () => {
    await (await mutex.acquire()).release()
    return (await commandCounts(fixture)).deletes > 0
  }, 'the native commands are in use')
  await fixture.resetCallCounts()
  return mutex
}

async function commandCounts(
  fixture: RedisFixture,
): Promise<{ deletes: number; sets: number; scripts: number }> {
  const calls = await fixture.callCounts()
  const of = (...names: readonly string[]): number =>
    names.reduce((sum, name) => sum + (calls.get(name) ?? 0), 0)
  return { deletes: of('delifeq', 'delex'), sets: of('set'), scripts: of('evalsha', 'eval') }
}

test('a native mutex release sends one delete command and a message, and runs no script', async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  const messages: string[] = []
  const listener = fixture.ioredis()
  listener.on('message', (channel, payload) => messages.push(`${channel} ${payload}`))
  await listener.subscribe('holdfast_mutex__channel:{m}')
  const lease = await mutex.acquire()
  await fixture.resetCallCounts()
  expect(await lease.release()).toBe('released')
  expect(await commandCounts(fixture)).toEqual({ deletes: 1, sets: 0, scripts: 0 })
  expect(await fixture.command('EXISTS', 'm')).toBe(0)
  await eventually(() => messages.length > 0, 'the release message has arrived')
  expect(messages).toEqual(['holdfast_mutex__channel:{m} 0'])
})

test('a native mutex release uses one SET command to keep the key until `minHold` has elapsed', async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  await fixture.resetCallCounts()
  expect(await lease.release()).toBe('released')
  expect(await commandCounts(fixture)).toEqual({ deletes: 0, sets: 1, scripts: 0 })
  expect(await fixture.command('GET', 'm')).toBe(`${lease.owner}:0`)
  expect(await fixture.command('PTTL', 'm')).toBeGreaterThan(50_000)
  expect(await mutex.tryAcquire()).toBeNull()
})

test('a native mutex forceRelease() reads the holder by script and deletes it with one command', async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  await mutex.acquire()
  // Load the inspect script first, so that the call below counts as one script.
  await mutex.isLocked()
  await fixture.resetCallCounts()
  expect(await mutex.forceRelease()).toBe(true)
  expect(await commandCounts(fixture)).toEqual({ deletes: 1, sets: 0, scripts: 1 })
  expect(await fixture.command('EXISTS', 'm')).toBe(0)
})

test('valkey-glide sends the native commands and decodes their replies', async () => {
  await using fixture = await openFixture()
  const client = await open(VALKEY_GLIDE_2, fixture.port)
  fixture.defer(() => client.destroy())
  const mutex = await nativeMutex(fixture, 'm', client.raw as object)
  const stolen = await mutex.acquire()
  await fixture.command('DEL', 'm')
  expect(await stolen.release()).toBe('stolen')
  for (const [options, counts] of [
    [{}, { deletes: 1, sets: 0, scripts: 0 }],
    [{ minHold: 60_000 }, { deletes: 0, sets: 1, scripts: 0 }],
  ] as const) {
    const lease = await mutex.acquire(options)
    await fixture.resetCallCounts()
    expect(await lease.release()).toBe('released')
    expect(await commandCounts(fixture)).toEqual(counts)
  }
})

describe('a native mutex release', () => {
  test.each([
    ['is missing', 'stolen', async (fixture: RedisFixture) => fixture.command('DEL', 'm')],
    ['has another owner', 'stolen', async (fixture: RedisFixture) => fixture.command('SET', 'm', 'theirs')],
    [
      'has another type',
      'stolen',
      async (fixture: RedisFixture) => {
        await fixture.command('DEL', 'm')
        await fixture.command('RPUSH', 'm', 'theirs')
      },
    ],
  ])('changes nothing if the key %s, and returns %s', async (_, outcome, happen) => {
    await using fixture = await openFixture()
    const mutex = await nativeMutex(fixture, 'm')
    const lease = await mutex.acquire()
    await happen(fixture)
    const before = await fixture.command('DUMP', 'm')
    expect(await lease.release()).toBe(outcome)
    expect(await fixture.command('DUMP', 'm')).toEqual(before)
  })
})

test('a mutex keeps using the native commands after a key of another type causes an error', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const both = [holdfast.mutex('m'), holdfast.mutex('n')] as const
  await eventually(async () => {
    await (await both[0].acquire()).release()
    return (await commandCounts(fixture)).deletes > 0
  }, 'the native commands are in use')
  const [lease, other] = [await both[0].acquire(), await both[1].acquire()]
  await fixture.command('DEL', 'm')
  await fixture.command('RPUSH', 'm', 'theirs')
  expect(await lease.release()).toBe('stolen')
  await fixture.resetCallCounts()
  expect(await other.release()).toBe('released')
  expect(await commandCounts(fixture)).toEqual({ deletes: 1, sets: 0, scripts: 0 })
})

test("a native mutex release with a minimum hold does not overwrite another owner's key", async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  await fixture.command('SET', 'm', 'theirs')
  expect(await lease.release()).toBe('stolen')
  expect(await fixture.command('GET', 'm')).toBe('theirs')
})

test('a mutex falls back to Lua after one ACL refusal of the native command', async () => {
  await using fixture = await openFixture()
  const deleter = await findCompareAndDelete((...words) => fixture.command(...words))
  await fixture.command(
    'ACL',
    'SETUSER',
    'narrow',
    'on',
    'nopass',
    '~*',
    '&*',
    '+@all',
    `-${String(deleter)}`,
  )
  const client = fixture.ioredis({ username: 'narrow', password: 'any' })
  const mutex = fixture.holdfast({}, client).mutex('m')
  const denied = async (): Promise<number> => {
    const stats = String(await fixture.command('INFO', 'commandstats'))
    return Number(/cmdstat_(?:delifeq|delex):.*rejected_calls=(\d+)/.exec(stats)?.[1] ?? 0)
  }
  await eventually(async () => {
    expect(await (await mutex.acquire()).release()).toBe('released')
    return (await denied()) > 0
  }, 'the server has refused the command')
  for (let times = 0; times < 5; times++) expect(await (await mutex.acquire()).release()).toBe('released')
  expect(await denied()).toBe(1)
})

test('a native mutex release frees the key and returns `released` or `unknown` if its reply is lost', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const mutex = await nativeMutex(fixture, 'm', fixture.ioredis({ port: proxy.port }))
  const lease = await mutex.acquire()
  proxy.dropReply(/^(DELIFEQ|DELEX)/, 1)
  expect(['released', 'unknown']).toContain(await lease.release())
  await fixture.untilGone('m')
  expect(await (await mutex.acquire()).release()).toBe('released')
})

test('a native mutex release succeeds when the server is out of memory', async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  const second = await fixture.holdfast().mutex('n').acquire()
  await fixture.command('CONFIG', 'SET', 'maxmemory', '1')
  expect(await lease.release()).toBe('released')
  expect(await fixture.command('GET', 'm')).toBe(`${lease.owner}:0`)
  expect(await second.release()).toBe('released')
})

test('a native mutex release wakes a waiter in another instance', async () => {
  await using fixture = await openFixture()
  const mutex = await nativeMutex(fixture, 'm')
  const other = fixture.holdfast()
  const lease = await mutex.acquire()
  const woken = fixture.record('holdfast:wakeup')
  const waiting = other.mutex('m').acquire({ waitTime: 20_000, pollInterval: 15_000 })
  await eventually(
    async () =>
      (await fixture.command('PUBSUB', 'NUMSUB', 'holdfast_mutex__channel:{m}'))
        ?.toString()
        .endsWith(',1') === true,
    'the waiter has subscribed',
  )
  // Also wait for the poll that follows the subscription.
  await eventually(() => woken.length > 0, 'the waiter has polled after subscribing')
  await sleep(50)
  await lease.release()
  expect((await waiting).held).toBe(true)
  expect(woken.map(({ cause }) => cause)).toContain('message')
})
