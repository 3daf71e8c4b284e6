/** An application writes its own hash to the key of a lock. */
import { randomUUID } from 'node:crypto'
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { connect, ManualClock, type Holdfast } from '../../../src/index.ts'
import { documentedAclRules } from '../../support/acl-rules.ts'
import { collectEvents } from '../../contract/events.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'

const KEY = 'user:42'
const DAY_MS = 86_400_000
const MIN_HOLD = { minHold: 3_600_000 }
const WARNING: unknown = expect.stringMatching(
  /key 'user:42' .* Stop every process .* Then give the lock a name/,
)

type Use = (holdfast: Holdfast, work: () => Promise<unknown>) => Promise<unknown>
const USES: Readonly<Record<string, Use>> = {
  lock: (holdfast, work) => holdfast.lock(KEY).using(work),
  'lock with minHold': (holdfast, work) => holdfast.lock(KEY).using(MIN_HOLD, work),
  fencedLock: (holdfast, work) => holdfast.fencedLock(KEY).using(work),
  fairLock: (holdfast, work) => holdfast.fairLock(KEY).using(work),
  spinLock: (holdfast, work) => holdfast.spinLock(KEY).using(work),
  multiLock: (holdfast, work) =>
    holdfast.multiLock([holdfast.lock('user:1'), holdfast.lock(KEY)]).using(work),
  'multiLock with minHold': (holdfast, work) =>
    holdfast.multiLock([holdfast.lock('user:1'), holdfast.lock(KEY)]).using(MIN_HOLD, work),
  'read lock': (holdfast, work) => holdfast.readWriteLock(KEY).read.using(work),
  'read lock with minHold': (holdfast, work) => holdfast.readWriteLock(KEY).read.using(MIN_HOLD, work),
  'write lock': (holdfast, work) => holdfast.readWriteLock(KEY).write.using(work),
  'write lock with minHold': (holdfast, work) => holdfast.readWriteLock(KEY).write.using(MIN_HOLD, work),
  once: (holdfast, work) => holdfast.once(KEY, { every: 3_600_000 }, work),
}

let server: RedisServer
let warnings: unknown[]

beforeAll(async () => {
  server = await startRedis()
  const rules = documentedAclRules(['fairLock', 'fencedLock', 'readWriteLock', 'once'], 'user:*')
  const users = {
    all: rules,
    persistent: [...rules, '+persist'],
    plain: documentedAclRules(['lock'], 'user:*'),
    timeless: [...rules, '+persist', '-time'],
    mute: [...rules, '-publish'],
  }
  for (const [user, userRules] of Object.entries(users))
    await server.send('ACL', 'SETUSER', user, 'on', '>secret', ...userRules)
})
afterAll(() => server.stop())
beforeEach(async () => {
  await server.send('FLUSHALL')
  warnings = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((message, options) => {
    if (options?.code === 'HOLDFAST_DATA_IN_LOCK') warnings.push(message)
  })
  return () => spy.mockRestore()
})

function connectAs(user: string): Promise<Holdfast> {
  return connect(`redis://${user}:secret@127.0.0.1:${server.port}`, { identity: false })
}

const writeRecord = (key = KEY): Promise<unknown> => server.send('HSET', key, 'plan', 'paid')

test.each(Object.entries(USES))('%s warns of data in its hash, and leaves only that data', async (_, use) => {
  await using holdfast = await connectAs('persistent')
  await use(holdfast, () => writeRecord())
  expect(warnings).toEqual([WARNING])
  expect(holdfast.stats()).toMatchObject({ held: 0, compensating: 0 })
  expect([await server.send('HKEYS', KEY), await server.send('PTTL', KEY)]).toEqual([['plan'], -1])
})

test.each(Object.entries(USES))("%s leaves the application's own TTL on its data", async (_, use) => {
  await using holdfast = await connectAs('persistent')
  await use(holdfast, () => writeRecord().then(() => server.send('PEXPIRE', KEY, DAY_MS)))
  expect(Math.round(Number(await server.send('PTTL', KEY)) / DAY_MS)).toBe(1)
})

test.each(Object.entries(USES))(
  "%s leaves the application's own TTL if it is below the lease",
  async (_, use) => {
    await using holdfast = await connectAs('persistent')
    await use(holdfast, () => writeRecord().then(() => server.send('PEXPIRE', KEY, 15_000)))
    expect(await server.send('PTTL', KEY)).toBeGreaterThan(0)
  },
)

test.for([MIN_HOLD, { leaseTime: MIN_HOLD.minHold }])(
  "a release with %o leaves the application's own TTL of minutes, and removes that of the lease",
  async (options) => {
    await using holdfast = await connectAs('persistent')
    for (const lock of [holdfast.lock(KEY), holdfast.readWriteLock(KEY).read]) {
      await lock.using(options, () => writeRecord().then(() => server.send('PEXPIRE', KEY, 300_000)))
      expect(await server.send('PTTL', KEY)).toBeGreaterThan(0)
      await server.send('DEL', KEY)
      await lock.using(options, () => writeRecord())
      expect(await server.send('PTTL', KEY)).toBe(-1)
      await server.send('DEL', KEY)
    }
  },
)

test("a release that takes nearly a commandTimeout to arrive still removes the lease's TTL", async () => {
  await using holdfast = await connect(`redis://127.0.0.1:${server.port}`, { clock: new ManualClock() })
  await holdfast.lock(KEY).using({ leaseTime: 10_000 }, async () => {
    await writeRecord()
    // The holder's clock stands still, so this is what the release would find 2.9 s late.
    await server.send('PEXPIRE', KEY, 7_100)
  })
  expect(await server.send('PTTL', KEY)).toBe(-1)
})

// A tenth of a minimum hold's TTL is spared in any case.
test.each(Object.entries(USES).filter(([kind]) => !kind.endsWith('minHold')))(
  "%s removes the lease's TTL if its release is 8 s late",
  async (_, use) => {
    const clock = new ManualClock(Date.now() - 8_000)
    await using holdfast = await connect(`redis://persistent:secret@127.0.0.1:${server.port}`, {
      clock,
      identity: false,
    })
    await use(holdfast, async () => {
      await writeRecord()
      // The holder's clock stands still, 8 s ago.
      await server.send('PEXPIRE', KEY, Number(await server.send('PTTL', KEY)) - 8_000)
    })
    expect(await server.send('PTTL', KEY)).toBe(-1)
  },
)

test("a clock that is behind by more than the lease leaves the application's own TTL", async () => {
  await using holdfast = await connect(`redis://127.0.0.1:${server.port}`, { clock: new ManualClock() })
  await holdfast.lock(KEY).using(() => writeRecord().then(() => server.send('PEXPIRE', KEY, 15_000)))
  expect(await server.send('PTTL', KEY)).toBeGreaterThan(0)
})

test('a user who may not run TIME keeps the data after a punctual release', async () => {
  await using holdfast = await connectAs('timeless')
  await holdfast.lock(KEY).using(() => writeRecord())
  expect(await server.send('PTTL', KEY)).toBe(-1)
})

test("a release after the machine has slept still removes the lease's TTL", async () => {
  const clock = new ManualClock()
  await using holdfast = await connect(`redis://127.0.0.1:${server.port}`, { clock })
  const lease = await holdfast.lock(KEY).acquire({ leaseTime: DAY_MS })
  await writeRecord()
  await server.send('PEXPIRE', KEY, DAY_MS / 2)
  clock.sleepMachine(DAY_MS / 2)
  await lease.release()
  expect(await server.send('PTTL', KEY)).toBe(-1)
})

test.each(['lock', 'fencedLock'] as const)(
  "a hand-off of a %s does not replace the application's own TTL",
  async (kind) => {
    await using holdfast = await connectAs('persistent')
    const lease = await holdfast[kind](KEY).acquire()
    const next = holdfast[kind](KEY)
      .using({ leaseTime: 60_000 }, () => 'ran')
      .catch(String)
    await writeRecord()
    await server.send('PEXPIRE', KEY, 15_000)
    expect(await lease.release()).toBe('released')
    expect(await next).toMatch(/^WrongTypeError/)
    expect(await server.send('PTTL', KEY)).toBeGreaterThan(0)
  },
)

test.each([0, 1])(
  'a multi-lock keeps the data under member %i if only that one was extended',
  async (index) => {
    await using holdfast = await connectAs('persistent')
    const key = `user:${index}`
    await holdfast.multiLock([holdfast.lock('user:0'), holdfast.lock('user:1')]).using(async ({ leases }) => {
      await leases[index]?.extend(DAY_MS)
      await writeRecord(key)
    })
    expect(await server.send('PTTL', key)).toBe(-1)
  },
)

test('a user who may not run PERSIST keeps the data for years', async () => {
  await using holdfast = await connectAs('plain')
  await holdfast.lock(KEY).using(() => writeRecord())
  expect(await server.send('PTTL', KEY)).toBeGreaterThan(10_000 * DAY_MS)
})

test('data under a read lock is kept by the last reader, and the first leaves the lock intact', async () => {
  await using holdfast = await connectAs('persistent')
  const { read } = holdfast.readWriteLock(KEY)
  const [first, last] = [await read.acquire(), await read.acquire()]
  await writeRecord()
  await first.release()
  expect(await server.send('HGET', KEY, 'mode')).toBe('read')
  expect(await server.send('PTTL', KEY)).toBeGreaterThan(0)
  await last.release()
  expect([await server.send('HKEYS', KEY), await server.send('PTTL', KEY)]).toEqual([['plan'], -1])
})

test.each(Object.entries(USES))("%s does not warn of Redisson's owners or its own fields", async (_, use) => {
  await using holdfast = await connectAs('all')
  await use(holdfast, () =>
    server.send('HSET', KEY, `${randomUUID()}:-7`, '1', `${randomUUID()}:7:write:0a1b`, '1'),
  )
  expect(warnings).toEqual([])
})

test('a release that warns still publishes, and reports if that is refused', async () => {
  await using holdfast = await connectAs('mute')
  const diagnoses = collectEvents('holdfast:diagnosis', KEY)
  await holdfast.lock(KEY).using(() => writeRecord())
  expect(warnings).toEqual([WARNING])
  expect(diagnoses).toMatchObject([{ kind: 'unannounced' }])
})

test('warns once for a key, and for at most ten keys', async () => {
  await using holdfast = await connectAs('plain')
  const use = (key: string): Promise<unknown> => holdfast.lock(key).using(() => writeRecord(key))
  await use(KEY)
  await server.send('DEL', KEY)
  await use(KEY)
  expect(warnings).toEqual([WARNING])
  await Promise.all(Array.from({ length: 20 }, (_, id) => use(`user:${id}`)))
  expect(warnings).toHaveLength(10)
})

test.each(['read', 'write'] as const)(
  'a %s lock does not take a number in the data for a hold count',
  async (side) => {
    await using holdfast = await connectAs('all')
    await server.send('CONFIG', 'RESETSTAT')
    await holdfast.readWriteLock(KEY)[side].using(() => server.send('HSET', KEY, 'balance', '5000'))
    const [, calls] = /cmdstat_pttl:calls=(\d+)/.exec(String(await server.send('INFO', 'commandstats'))) ?? []
    expect(Number(calls)).toBeLessThan(10)
  },
)
