/** Calls made in the same tick are batched. One call's error or abort must not affect the others. */
import { Redis as Redis5 } from 'ioredis5'
import { describe, expect, test } from 'vitest'
import { UnavailableError, type Holdfast, type Lease } from '../../src/index.ts'
import { simulateEachTest } from '../sim/each-test.ts'
import { IOREDIS_6, NODE_REDIS_6, open } from '../stores/redis/clients/variants.ts'
import { eventually } from '../support/eventually.ts'
import { openFixture, type RedisFixture } from './support/fixture.ts'
import { markHandled, OTHER_OWNER, promptly } from './support/helpers.ts'
import { sends, loadScripts } from './support/requests.ts'

simulateEachTest()

const FAMILIES = ['lock', 'mutex', 'fairLock'] as const
const NAMES = Array.from({ length: 100 }, (_, index) => `orders:${index}`)

function takeAll(holdfast: Holdfast, family: (typeof FAMILIES)[number]): Promise<Lease[]> {
  return Promise.all(NAMES.map((name) => holdfast[family](name).acquire()))
}

async function held(fixture: RedisFixture, keys = NAMES): Promise<number> {
  return Number(await fixture.command('EXISTS', ...keys))
}

describe.each([IOREDIS_6, NODE_REDIS_6])('with $name', (variant) => {
  test.each(FAMILIES)(
    '100 concurrent %s acquires need at most 5 script calls, and so do their releases',
    async (family) => {
      await using fixture = await openFixture()
      await loadScripts(fixture)
      const client = await open(variant, fixture.port)
      fixture.defer(() => client.destroy())
      const holdfast = fixture.holdfast({}, client.raw as object)
      await holdfast[family]('first').using(() => undefined)
      await fixture.resetCallCounts()
      const leases = await takeAll(holdfast, family)
      expect(await held(fixture)).toBe(NAMES.length)
      expect(await fixture.scriptCount()).toBeLessThanOrEqual(5)
      await fixture.resetCallCounts()
      const ends = await Promise.all(leases.map((lease) => lease.release()))
      expect(new Set(ends)).toEqual(new Set(['released']))
      expect(await held(fixture)).toBe(0)
      expect(await fixture.scriptCount()).toBeLessThanOrEqual(5)
    },
  )
})

test('100 concurrent permit acquires need at most 6 script calls, and so do their releases', async () => {
  await using fixture = await openFixture()
  const semaphore = fixture.holdfast().permitSemaphore('exports', { permits: 200 })
  await semaphore.using(() => undefined)
  await fixture.resetCallCounts()
  const leases = await Promise.all(NAMES.map(() => semaphore.tryAcquire()))
  expect(await fixture.scriptCount()).toBeLessThanOrEqual(6)
  expect(await semaphore.available()).toBe(100)
  await fixture.resetCallCounts()
  await Promise.all(leases.map(async (lease) => lease?.release()))
  expect(await fixture.scriptCount()).toBeLessThanOrEqual(6)
  expect(await semaphore.available()).toBe(200)
})

test('calls for several permits neither join a batch of single ones nor overtake it', async () => {
  await using fixture = await openFixture()
  const semaphore = fixture.holdfast().permitSemaphore('exports', { permits: 20 })
  await semaphore.using(() => undefined)
  const leases = await Promise.all([1, 1, 3, 2, 1].map((count) => semaphore.tryAcquire(count)))
  expect(await semaphore.available()).toBe(12)
  for (const lease of leases) void lease?.release()
  expect(await semaphore.tryAcquire(20)).not.toBeNull()
})

test('the first call of a tick joins a batch only if the previous tick had several calls', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const holdfast = fixture.holdfast()
  await holdfast.lock('first').using(() => undefined)
  const scriptsFor = async (names: readonly string[]): Promise<number> => {
    await fixture.resetCallCounts()
    await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
    return fixture.scriptCount()
  }
  expect([await scriptsFor(['a', 'b', 'c']), await scriptsFor(['d', 'e', 'f'])]).toEqual([2, 1])
})

test('the first batch of fair lock acquires that a server sees is not overtaken by a later single call', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast().fairLock('printer')
  await lock.using(() => undefined)
  const order: number[] = []
  // The first call is sent at once, the next 32 fill a batch, and the last one is sent alone.
  const callers = Array.from({ length: 34 }, (_, index) => index)
  await Promise.all(callers.map((index) => lock.using(() => order.push(index))))
  expect(order).toEqual(callers)
})

test.each([IOREDIS_6, NODE_REDIS_6])(
  'with $name, fair lock calls keep their order when the ACL forbids another key in their batch',
  async (variant) => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    await fixture.command('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '+@all', '&*', '~*orders:*')
    const client = await open(variant, fixture.port, { username: 'app', password: 'secret' })
    fixture.defer(() => client.destroy())
    const holdfast = fixture.holdfast({}, client.raw as object)
    await holdfast.fairLock('orders:first').using(() => undefined)
    const callers = Array.from({ length: 80 }, (_, index) => index)
    const orders: number[][] = [[], []]
    const refused = Promise.allSettled([1, 2].map((n) => holdfast.fairLock(`private:${n}`).acquire()))
    await Promise.all(
      callers.flatMap((index) =>
        orders.map((order, n) => holdfast.fairLock(`orders:${n}`).using(() => order.push(index))),
      ),
    )
    expect(orders).toEqual([callers, callers])
    expect(await refused).toMatchObject([1, 2].map(() => ({ reason: { code: 'HOLDFAST_UNAVAILABLE' } })))
  },
)

test('a fair lock call does not overtake a refused batch in which another caller has given up', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  await fixture.command('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '+@all', '&*', '~*orders:*')
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast(
    {},
    fixture.ioredis({ port: proxy.port, username: 'app', password: 'secret' }),
  )
  const lock = holdfast.fairLock('orders:0')
  await lock.using(() => undefined)
  const gate = proxy.holdReplies()
  const controller = new AbortController()
  const order: string[] = []
  void Promise.allSettled(
    ['a', 'b'].map((name) => holdfast.fairLock(name).acquire({ signal: controller.signal })),
  )
  const first = lock.using(() => order.push('first'))
  await gate.caught()
  controller.abort()
  const second = lock.using(() => order.push('second'))
  await fixture.command('PING')
  gate.release()
  await Promise.all([first, second])
  expect(order).toEqual(['first', 'second'])
})

test('an unanswered batch of fair lock acquires holds back only later acquires of its own locks', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  await holdfast.fairLock('first').using(() => undefined)
  const gate = proxy.holdReplies()
  const calls = Promise.all(NAMES.map((name) => holdfast.fairLock(name).acquire()))
  await eventually(async () => (await held(fixture)) === NAMES.length, 'every batch has run')
  gate.release()
  await calls
})

test('a fair lock can be acquired after the client has dropped its batch without an error', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  // ioredis 5 never settles the commands that it does not resend.
  const client = new Redis5({ host: '127.0.0.1', port: proxy.port, autoResendUnfulfilledCommands: false })
  client.on('error', () => undefined)
  fixture.defer(() => client.disconnect())
  const holdfast = fixture.holdfast({}, client)
  await holdfast.fairLock('first').using(() => undefined)
  proxy.dropRequest(sends('acquire'))
  const names = NAMES.slice(0, 5)
  await Promise.all(names.map((name) => holdfast.fairLock(name).acquire()))
  expect(await held(fixture)).toBe(names.length)
})

test('each call in a batch gets its own result when other calls hit an ACL error, a busy lock or a key of the wrong type', async () => {
  await using fixture = await openFixture()
  await fixture.command('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '+@all', '&*', '~*orders:*')
  const holdfast = fixture.holdfast({}, fixture.ioredis({ username: 'app', password: 'secret' }))
  await fixture.command('HSET', 'orders:3', OTHER_OWNER, 1)
  await fixture.command('PEXPIRE', 'orders:3', 60_000)
  await fixture.command('SET', 'orders:4', 'a value')
  const names = ['first', ...NAMES, 'private']
  const answers = await Promise.allSettled(names.map((name) => holdfast.lock(name).tryAcquire()))
  const results = answers.map((answer, index) => {
    const what =
      answer.status === 'rejected' ? String(answer.reason) : answer.value === null ? 'busy' : 'held'
    return [names[index], what] as const
  })
  const others = results.filter(([, what]) => what !== 'held')
  expect(others).toEqual([
    ['first', expect.stringMatching(/NOPERM|permission/i)],
    ['orders:3', 'busy'],
    ['orders:4', expect.stringContaining('orders:4')],
    ['private', expect.stringMatching(/NOPERM|permission/i)],
  ])
})

test("a batch that is queued in the user's open MULTI is `unknown`, and is not queued again", async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const client = fixture.ioredis({ port: proxy.port })
  const holdfast = fixture.holdfast({}, client)
  await holdfast.lock('first').using(() => undefined)
  await client.call('MULTI')
  const names = ['a', 'b', 'batched']
  const answers = await Promise.allSettled(names.map((name) => holdfast.lock(name).tryAcquire()))
  await client.call('EXEC')
  expect(answers).toMatchObject(names.map(() => ({ reason: { outcome: 'unknown' } })))
  expect(proxy.count(sends('acquire', 'batched'))).toBe(1)
})

const OBJECTS = {
  ...Object.fromEntries(
    FAMILIES.map((family) => [family, (holdfast: Holdfast, name: string) => holdfast[family](name)]),
  ),
  'read lock': (holdfast: Holdfast, name: string) => holdfast.readWriteLock(name).read,
  permit: (holdfast: Holdfast, name: string) => holdfast.permitSemaphore(name, { permits: 1 }),
}

test.each(Object.entries(OBJECTS))(
  'a late duplicate of a batched %s acquire does not take the released locks again',
  async (kind, objectOf) => {
    // A semaphore's counter stays after the release, so count the sets of held permits.
    const keys = NAMES.map((name) => (kind === 'permit' ? `{${name}}:timeout` : name))
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
    await holdfast.lock('first').isLocked()
    const gate = proxy.holdRequests(({ connection, ...request }) =>
      connection === 1 ? sends('acquire')({ connection, ...request }) : false,
    )
    const taking = markHandled(Promise.all(NAMES.map((name) => objectOf(holdfast, name).acquire())))
    await gate.caught()
    proxy.cutClients()
    const leases = await taking
    expect(await held(fixture, keys)).toBe(NAMES.length)
    await Promise.all(leases.map((lease) => lease.release()))
    const before = await fixture.scriptCount()
    gate.release()
    await eventually(async () => (await fixture.scriptCount()) > before, 'the late duplicates have run')
    expect(await held(fixture, keys)).toBe(0)
  },
)

test('an aborted acquire is removed from its unsent batch, and the other acquires succeed', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const holdfast = fixture.holdfast()
  await holdfast.lock('first').using(() => undefined)
  const controller = new AbortController()
  // Abort one of the last calls, which are not sent until the end of the tick.
  const calls = NAMES.map((name, index) =>
    holdfast.lock(name).acquire(index === 98 ? { signal: controller.signal } : {}),
  )
  controller.abort(new Error('enough'))
  const answers = await Promise.allSettled(calls)
  expect(answers.findIndex(({ status }) => status === 'rejected')).toBe(98)
  expect(await held(fixture)).toBe(NAMES.length - 1)
  // If the acquire had been sent, undoing it would have left a tombstone.
  expect(await fixture.command('KEYS', '*orders:98*')).toEqual([])
})

test('a fair acquire that is aborted while it waits behind an unanswered batch takes no place in the queue', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  await holdfast.fairLock('first').using(() => undefined)
  const gate = proxy.holdReplies()
  const use = (name: string, signal?: AbortSignal) =>
    holdfast.fairLock(name).using({ signal }, () => undefined)
  const batch = Promise.all(['a', 'b', 'c'].map((name) => use(name)))
  await gate.caught()
  const controller = new AbortController()
  const heldBack = Promise.allSettled([use('c', controller.signal), use('c')])
  await fixture.command('PING')
  controller.abort(new Error('enough'))
  gate.release()
  await batch
  expect(await promptly(heldBack)).toMatchObject([{ status: 'rejected' }, { status: 'fulfilled' }])
})

test('aborting one acquire before its batch is sent does not affect the leases or tokens of the other acquires', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const holdfast = fixture.holdfast({ fencingTokens: 'counter' })
  const leaseTime = 1_000
  // A lease wrongly timed from 0 would have expired by now.
  await eventually(() => performance.now() > 2 * leaseTime, 'the process is older than the leases')
  await holdfast.fencedLock('first').using(() => undefined)
  const controller = new AbortController()
  const calls = NAMES.slice(0, 5).map((name, index) =>
    holdfast.fencedLock(name).acquire({ leaseTime, ...(index === 4 && { signal: controller.signal }) }),
  )
  controller.abort(new Error('enough'))
  const answers = await Promise.allSettled(calls)
  expect(answers.map((answer) => (answer.status === 'fulfilled' ? answer.value.token : undefined))).toEqual([
    1,
    1,
    1,
    1,
    undefined,
  ])
})

test('aborting one acquire does not fail the rest of its batch, even across a reconnect and a SCRIPT FLUSH', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  await takeAll(holdfast, 'lock').then((leases) => Promise.all(leases.map((lease) => lease.release())))
  const gate = proxy.holdRequests(({ connection, ...request }) =>
    connection === 1 ? sends('acquire')({ connection, ...request }) : false,
  )
  const controller = new AbortController()
  const names = NAMES.slice(0, 5)
  const calls = names.map((name, index) =>
    holdfast.lock(name).acquire(index === 4 ? { signal: controller.signal } : {}),
  )
  const settled = Promise.allSettled(calls)
  await gate.caught()
  await fixture.command('SCRIPT', 'FLUSH')
  controller.abort(new Error('enough'))
  proxy.cutClients()
  const answers = await settled
  expect(answers.map(({ status }) => status)).toEqual([...names.slice(1).map(() => 'fulfilled'), 'rejected'])
})

test('an acquire that is aborted before its batch gets NOSCRIPT is not resent with the others', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  await holdfast.lock('first').using(() => undefined)
  await fixture.command('SCRIPT', 'FLUSH')
  const gate = proxy.holdRequests(sends('acquire', 'aborted'))
  const controller = new AbortController()
  const others = Promise.all(['a', 'b'].map((name) => holdfast.lock(name).acquire()))
  const aborted = holdfast.lock('aborted').acquire({ signal: controller.signal })
  await gate.caught()
  controller.abort(new Error('enough'))
  await expect(aborted).rejects.toThrow('enough')
  gate.release()
  await others
  expect(proxy.count(sends('acquire', 'aborted'))).toBe(1)
})

test.for([
  ['released', 'the client resends them after a lost reply'],
  ['stolen', 'their locks were deleted'],
])('batched releases that find no lock return "%s" if %s', async ([outcome]) => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const leases = await takeAll(fixture.holdfast({}, fixture.ioredis({ port: proxy.port })), 'lock')
  if (outcome === 'stolen') await fixture.command('DEL', ...NAMES)
  else proxy.dropReply('EVALSHA')
  expect(await Promise.all(leases.map((lease) => lease.release()))).toEqual(NAMES.map(() => outcome))
})

test('batched releases do not return "stolen" when their script fails part-way', async () => {
  await using fixture = await openFixture()
  await fixture.command('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '+@all', '-del', '&*', '~*')
  const client = fixture.ioredis({ username: 'app', password: 'secret' })
  const holdfast = fixture.holdfast({ commandTimeout: 500 }, client)
  const readers = NAMES.slice(0, 4).map((name) => holdfast.readWriteLock(name).read.acquire())
  const leases = await Promise.all(readers)
  const ends = await Promise.all(leases.map((lease) => lease.release()))
  expect(ends).not.toContain('stolen')
})

test.each([
  ['their batch is not yet full', NAMES.slice(0, 20), false],
  ['the server has not cached their script', NAMES, true],
])(
  'batched acquires reject with the outcome `not-applied` if the client is closed in the same tick and %s',
  async (_, names, flush) => {
    await using fixture = await openFixture()
    const client = fixture.ioredis()
    const holdfast = fixture.holdfast({ commandTimeout: 500 }, client)
    await holdfast.lock('first').using(() => undefined)
    if (flush) await fixture.command('SCRIPT', 'FLUSH')
    const calls = names.map((name) => holdfast.lock(name).acquire())
    client.disconnect()
    // The first call was sent before the batch formed.
    const [, ...others] = await Promise.allSettled(calls)
    for (const answer of others) {
      const error: unknown = answer.status === 'rejected' ? answer.reason : undefined
      expect(error).toBeInstanceOf(UnavailableError)
      expect(error).toMatchObject({ outcome: 'not-applied' })
    }
    expect(await fixture.command('EXISTS', ...NAMES.slice(1))).toBe(0)
  },
)

test.each([
  // ioredis still writes what it was given, and reads the replies. node-redis discards unwritten commands.
  { variant: IOREDIS_6, expected: 'held' },
  { variant: NODE_REDIS_6, expected: 'unknown' },
])(
  'when $variant.name is closed in the same tick, the acquires of a full batch end as $expected, and later ones as `not-applied`',
  async ({ variant, expected }) => {
    await using fixture = await openFixture()
    const client = await open(variant, fixture.port)
    const holdfast = fixture.holdfast({ commandTimeout: 500 }, client.raw as object)
    await holdfast.lock('first').using(() => undefined)
    // The first call is sent at once, the next 32 fill a batch, and the rest wait for the end of the tick.
    const calls = NAMES.slice(0, 40).map((name) => holdfast.lock(name).acquire())
    client.destroy()
    const outcomes = await Promise.all(
      calls.map((call) =>
        call.then(
          () => 'held',
          (error: unknown) => (error instanceof UnavailableError ? error.outcome : error),
        ),
      ),
    )
    expect(outcomes).toEqual(calls.map((_, index) => (index <= 32 ? expected : 'not-applied')))
    expect(await held(fixture)).toBe(expected === 'held' ? 33 : 0)
  },
)
