/** The keys, TTLs and messages that each read/write lock script leaves, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { hash, ScriptFixture, text, type Entry } from './fixture.ts'
import { OTHER, OWNER, UNRESERVED } from './arguments.ts'

const lock = 'orders:42'
const channel = 'redisson_rwlock:{orders:42}'
const THIRD = '5d0b8a3e-7c41-4d0e-9f0a-2b1c3d4e5f60:3'
const publishArgs = { channel, publish: 'PUBLISH' }
const wakeAll = [
  { channel, payload: '1' },
  { channel, payload: '0' },
]
const wakeOne = { channel, payload: '0' }
const busyWith = (holder: string) => ({ outcome: 'busy', ttlMs: expect.any(Number) as number, holder })

/** Matches the remaining TTL of a lease of `ms` that began up to 5 s ago. */
const remainingOf = (ms: number) =>
  expect.toSatisfy((ttl) => Number(ttl) <= ms && Number(ttl) > ms - 5_000) as unknown as number

const holdOf = (owner: string, i = 1) => `{${lock}}:${owner}:rwlock_timeout:${i}`
const tombstoneOf = (owner: string) => `redisson_unlock_latch:{${lock}}:${owner}`
const holds = (ttls: Readonly<Record<string, number>>): Record<string, Entry> =>
  Object.fromEntries(Object.entries(ttls).map(([key, ttl]) => [key, text('1', ttl)]))

let fixture: ScriptFixture

const read = (owner: string, leaseMs = 30_000, more: { count?: number; writer?: string } = {}) =>
  fixture.run(scripts.readAcquire, {
    ...UNRESERVED,
    lock,
    tombstone: tombstoneOf(owner),
    owner,
    writer: '',
    count: 1,
    leaseMs,
    ...more,
  })
const write = (owner: string, leaseMs = 30_000, count = 1) =>
  fixture.run(scripts.writeAcquire, {
    ...UNRESERVED,
    lock,
    tombstone: tombstoneOf(`${owner}:write`),
    owner,
    count,
    leaseMs,
  })
const endRead = (owner: string, more: { keepMs?: number; tombstoneMs?: number } = {}) =>
  fixture.run(
    scripts.readRelease,
    {
      lock,
      tombstone: tombstoneOf(owner),
      owner,
      ...publishArgs,
      keepMs: 0,
      ttlRange: '',
      tombstoneMs: 0,
      ...more,
    },
    { mayShorten: true },
  )
const endWrite = (owner: string, more: { keepMs?: number; tombstoneMs?: number } = {}) =>
  fixture.run(
    scripts.writeRelease,
    {
      lock,
      tombstone: tombstoneOf(`${owner}:write`),
      owner,
      ...publishArgs,
      keepMs: 0,
      ttlRange: '',
      tombstoneMs: 0,
      ...more,
    },
    { mayShorten: true },
  )

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

describe('the read/acquire script', () => {
  test('stores the mode and the owner, creates a per-hold key whose TTL is the lease, and publishes nothing', async () => {
    expect(await read(OWNER)).toEqual({
      reply: { outcome: 'granted' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1' }, 30_000),
        ...holds({ [holdOf(OWNER)]: 30_000 }),
      },
      messages: [],
    })
  })

  test("gives each reader its own expiry key, and sets the lock's TTL to the longest reader lease", async () => {
    await read(OWNER, 60_000)
    await read(OTHER, 10_000)
    const { keys, messages } = await read(THIRD, 90_000)
    expect(keys).toEqual({
      [lock]: hash({ mode: 'read', [OWNER]: '1', [OTHER]: '1', [THIRD]: '1' }, 90_000),
      ...holds({ [holdOf(OWNER)]: 60_000, [holdOf(OTHER)]: 10_000, [holdOf(THIRD)]: 90_000 }),
    })
    expect(messages).toEqual([])
  })

  test('creates one expiry key for each re-entry, extends the first expiry key to the new lease, and ignores a duplicate request', async () => {
    await read(OWNER, 30_000)
    await read(OWNER, 10_000, { count: 2 })
    const third = await read(OWNER, 60_000, { count: 3 })
    const keys = {
      [lock]: hash({ mode: 'read', [OWNER]: '3' }, 60_000),
      ...holds({ [holdOf(OWNER)]: 60_000, [holdOf(OWNER, 2)]: 10_000, [holdOf(OWNER, 3)]: 60_000 }),
    }
    expect(third.keys).toEqual(keys)
    expect((await read(OWNER, 60_000, { count: 3 })).keys).toEqual(keys)
    expect((await read(OWNER, 20_000)).keys).toEqual(keys)
  })

  test("grants a read lock inside a write lock only if the request gives the writer's owner ID", async () => {
    await write(OWNER, 30_000)
    expect((await read(OTHER)).reply).toEqual(busyWith(OWNER))
    expect((await read(OTHER, 30_000, { writer: THIRD })).reply).toEqual(busyWith(OWNER))
    const own = await read(OWNER, 60_000, { writer: OWNER })
    expect(own.reply).toEqual({ outcome: 'granted' })
    const second = await read(THIRD, 10_000, { writer: OWNER })
    expect(second.keys).toEqual({
      [lock]: hash({ mode: 'write', [`${OWNER}:write`]: '1', [OWNER]: '1', [THIRD]: '1' }, 60_000),
      ...holds({ [holdOf(OWNER)]: 60_000, [holdOf(THIRD)]: 10_000 }),
    })
  })

  test("returns `busy` with the writer's owner ID and remaining TTL, and changes nothing", async () => {
    await write(OTHER, 30_000)
    const { reply, keys } = await read(OWNER, 60_000)
    expect(reply).toEqual(busyWith(OTHER))
    expect(keys).toEqual({ [lock]: hash({ mode: 'write', [`${OTHER}:write`]: '1' }, 30_000) })
  })

  test('returns `lost` for a re-entry if the owner holds no read lock or its hold has expired', async () => {
    expect((await read(OWNER, 30_000, { count: 2 })).reply).toEqual({ outcome: 'lost' })
    await read(OTHER)
    expect((await read(OWNER, 30_000, { count: 2 })).reply).toEqual({ outcome: 'lost' })
    await read(OWNER)
    await fixture.raw.command('DEL', holdOf(OWNER))
    expect((await read(OWNER, 30_000, { count: 2 })).reply).toEqual({ outcome: 'lost' })
  })

  test('resets the hold count to 1 when an expired reader acquires again while other readers hold the lock', async () => {
    await read(OTHER, 60_000)
    await read(OWNER)
    await read(OWNER, 30_000, { count: 3 })
    await fixture.raw.command('DEL', holdOf(OWNER))
    const { keys } = await read(OWNER, 10_000)
    expect(keys).toMatchObject({
      [lock]: hash({ mode: 'read', [OTHER]: '1', [OWNER]: '1' }, 60_000),
      ...holds({ [holdOf(OWNER)]: 10_000 }),
    })
  })

  test('returns `dead` to an owner that has a tombstone, whether the lock is free or has readers', async () => {
    await fixture.raw.command('SET', tombstoneOf(OWNER), '1', 'PX', 60_000)
    expect((await read(OWNER)).reply).toEqual({ outcome: 'dead' })
    await read(OTHER)
    const { reply, keys } = await read(OWNER)
    expect(reply).toEqual({ outcome: 'dead' })
    expect(keys[lock]).toEqual(hash({ mode: 'read', [OTHER]: '1' }, 30_000))
  })

  test.each([
    ['of unrelated data', { colour: 'red' }],
    ['of a plain lock', { [OTHER]: '1' }],
    ['with a mode and unrelated fields', { mode: 'read', size: 'A4' }],
    ['with an unknown mode', { mode: 'dark', colour: 'red' }],
    ['with only a mode field', { mode: 'read' }],
  ])('returns `wrongType` for a hash %s and leaves it intact, as does write/acquire', async (_, fields) => {
    await fixture.raw.command('HSET', lock, ...Object.entries(fields).flat())
    for (const step of [await read(OWNER), await write(OWNER)])
      expect(step).toMatchObject({ reply: { outcome: 'wrongType' }, keys: { [lock]: hash(fields, 'none') } })
  })

  test('adds a reader to a read lock that has no TTL, and sets a TTL on the lock', async () => {
    await fixture.raw.command('HSET', lock, 'mode', 'read', OTHER, '1')
    expect((await read(OWNER, 20_000)).keys[lock]).toEqual(
      hash({ mode: 'read', [OTHER]: '1', [OWNER]: '1' }, 20_000),
    )
  })
})

describe('a write lock held by a Redisson transaction', () => {
  const holder = '0a1b2c3d-0003-4000-8000-0000000012c1:7:write:0a1b2c3d4e5f60718293a4b5c6d7e8f9'
  const force = (side: 'readForce' | 'writeForce') =>
    fixture.run(scripts[side], { lock, ...publishArgs, owners: [holder] }, { mayShorten: true })
  beforeEach(async () => {
    await fixture.raw.command('HSET', lock, 'mode', 'write', holder, '1')
    await fixture.raw.command('PEXPIRE', lock, 30_000)
  })

  test('makes read and write acquires return `busy`', async () => {
    for (const { reply, keys } of [await read(OWNER), await write(OWNER)]) {
      expect(reply).toEqual(busyWith(holder))
      expect(Object.keys(keys)).toEqual([lock])
    }
  })

  test('is reported by write/inspect but not by read/inspect', async () => {
    const ttlMs = expect.any(Number) as number
    const writers = (await fixture.run(scripts.writeInspect, { lock })).reply
    expect(writers).toEqual({ outcome: 'held', ttlMs, holders: [holder, '1'] })
    expect((await fixture.run(scripts.readInspect, { lock })).reply).toEqual({ outcome: 'free' })
  })

  test('is freed by write/force but not by read/force', async () => {
    expect((await force('readForce')).reply).toEqual({ outcome: 'none' })
    expect(await force('writeForce')).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: wakeAll })
  })
})

describe('the read/leave script', () => {
  test("lowers the hold count, deletes the expiry keys of the nested holds, and keeps the lock's TTL", async () => {
    await read(OWNER, 10_000)
    await read(OWNER, 60_000, { count: 2 })
    await read(OWNER, 10_000, { count: 3 })
    const leave = () => fixture.run(scripts.readLeave, { lock, owner: OWNER, count: 1 })
    const left = {
      reply: { outcome: 'kept' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1' }, 60_000),
        ...holds({ [holdOf(OWNER)]: 60_000 }),
      },
      messages: [],
    }
    expect(await leave()).toEqual(left)
    expect(await leave()).toEqual(left)
  })

  test('returns `gone` for a missing lock, and `taken` if the owner has no live hold', async () => {
    const leave = async () => (await fixture.run(scripts.readLeave, { lock, owner: OWNER, count: 1 })).reply
    expect(await leave()).toEqual({ outcome: 'gone' })
    await read(OTHER)
    expect(await leave()).toEqual({ outcome: 'taken' })
    await read(OWNER)
    await fixture.raw.command('DEL', holdOf(OWNER))
    expect(await leave()).toEqual({ outcome: 'taken' })
  })
})

describe('the read/release script', () => {
  test('frees the lock and publishes 0 once for the last reader, whatever its hold count', async () => {
    await read(OWNER)
    await read(OWNER, 30_000, { count: 3 })
    expect(await endRead(OWNER)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [wakeOne] })
  })

  test('sets the TTL to the longest remaining hold and publishes nothing while other readers remain', async () => {
    await read(OWNER, 30_000)
    await read(OTHER, 60_000)
    await read(THIRD, 10_000)
    const longest = await endRead(OTHER)
    expect(longest).toEqual({
      reply: { outcome: 'released' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1', [THIRD]: '1' }, remainingOf(30_000)),
        ...holds({ [holdOf(OWNER)]: 30_000, [holdOf(THIRD)]: 10_000 }),
      },
      messages: [],
    })
    expect((await endRead(THIRD)).keys[lock]).toEqual(
      hash({ mode: 'read', [OWNER]: '1' }, remainingOf(30_000)),
    )
  })

  test('publishes 0 if it shortens the TTL to under 5 s', async () => {
    await read(OWNER, 60_000)
    await read(OTHER, 4_900)
    expect((await endRead(OWNER)).messages).toEqual([wakeOne])
  })

  test('publishes nothing if the TTL is under 5 s and unchanged', async () => {
    await read(OWNER, 4_000)
    await read(OTHER, 4_900)
    // Avoid a tie between the lock and the remaining reader. Redis 7.0's clock advances while a script runs, so the
    // script can see equal expiry times as different and send one needless wake-up.
    const expiresAt = Number(await fixture.raw.command('PEXPIRETIME', holdOf(OTHER))) - 900
    await fixture.raw.command('PEXPIREAT', lock, expiresAt)
    const { keys, messages } = await endRead(OWNER)
    expect(keys[lock]?.value).toEqual({ mode: 'read', [OTHER]: '1' })
    expect(await fixture.raw.command('PEXPIRETIME', lock)).toBe(expiresAt)
    expect(messages).toEqual([])
  })

  test('frees the lock if all remaining readers have expired', async () => {
    await read(OWNER)
    await read(OTHER)
    await fixture.raw.command('DEL', holdOf(OTHER))
    expect(await endRead(OWNER)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [wakeOne] })
  })

  test("keeps the write lock's TTL and publishes nothing when it releases a nested read lock", async () => {
    await write(OWNER, 60_000)
    await read(OWNER, 10_000, { writer: OWNER })
    expect(await endRead(OWNER)).toEqual({
      reply: { outcome: 'released' },
      keys: { [lock]: hash({ mode: 'write', [`${OWNER}:write`]: '1' }, 60_000) },
      messages: [],
    })
  })

  test('removes an expired reader, and returns `taken` if other readers remain or `gone` if none remain', async () => {
    expect((await endRead(OWNER)).reply).toEqual({ outcome: 'gone' })
    await read(OTHER)
    await read(OWNER)
    await fixture.raw.command('DEL', holdOf(OWNER))
    const taken = await endRead(OWNER)
    expect(taken).toMatchObject({ reply: { outcome: 'taken' }, messages: [] })
    expect(taken.keys[lock]).toEqual(hash({ mode: 'read', [OTHER]: '1' }, remainingOf(30_000)))
    await fixture.raw.command('DEL', holdOf(OTHER))
    expect(await endRead(OTHER)).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [wakeOne] })
  })

  test('keeps a placeholder reader for the remaining minimum hold, alongside other readers', async () => {
    await read(OWNER, 60_000)
    await read(OTHER, 10_000)
    const minHoldKeys = {
      [lock]: hash({ mode: 'read', [OTHER]: '1', [`${OWNER}:0`]: '1' }, 20_000),
      ...holds({ [holdOf(OTHER)]: 10_000, [holdOf(`${OWNER}:0`)]: 20_000 }),
    }
    const kept = await endRead(OWNER, { keepMs: 20_000 })
    expect(kept).toEqual({ reply: { outcome: 'released' }, keys: minHoldKeys, messages: [wakeOne] })
    const again = await endRead(OWNER, { keepMs: 15_000 })
    expect(again).toEqual({ reply: { outcome: 'released' }, keys: minHoldKeys, messages: [] })
  })

  test('writes the requested tombstone whether or not the owner holds the lock', async () => {
    await read(OWNER)
    expect((await endRead(OWNER, { tombstoneMs: 60_000 })).keys).toEqual({
      [tombstoneOf(OWNER)]: text('1', 60_000),
    })
    await fixture.clear()
    expect((await endRead(OWNER, { tombstoneMs: 60_000 })).keys).toEqual({
      [tombstoneOf(OWNER)]: text('1', 60_000),
    })
  })
})

describe('the read/renew script', () => {
  test("extends the lock and all of the owner's per-hold expiry keys, but not the keys of other readers", async () => {
    await read(OWNER, 10_000)
    await read(OWNER, 20_000, { count: 2 })
    await read(OTHER, 10_000)
    await fixture.raw.command('SET', 'text', 'a value')
    await write(THIRD)
    const names = [lock, lock, 'text', 'gone']
    const owners = [OWNER, THIRD, OWNER, OWNER]
    const step = await fixture.run(scripts.readRenew, { locks: names, ttlMs: 30_000, owners })
    expect(step).toMatchObject({
      reply: { results: [1, -1, -1, 0] },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '2', [OTHER]: '1' }, 30_000),
        ...holds({ [holdOf(OWNER)]: 30_000, [holdOf(OWNER, 2)]: 30_000, [holdOf(OTHER)]: 10_000 }),
      },
      messages: [],
    })
  })

  test("never shortens a reader's expiry key, and restores the lock's TTL if another client has shortened it", async () => {
    await read(OWNER, 90_000)
    await fixture.raw.command('PEXPIRE', lock, 10_000)
    const args = { locks: [lock], ttlMs: 80_000, owners: [OWNER] }
    expect((await fixture.run(scripts.readRenew, args)).keys).toEqual({
      [lock]: hash({ mode: 'read', [OWNER]: '1' }, 80_000),
      ...holds({ [holdOf(OWNER)]: 90_000 }),
    })
  })

  test('does not renew a reader whose expiry key is missing, even if the lock key still exists', async () => {
    await read(OTHER, 10_000)
    await read(OWNER, 10_000)
    await fixture.raw.command('DEL', holdOf(OWNER))
    const step = await fixture.run(scripts.readRenew, { locks: [lock], ttlMs: 30_000, owners: [OWNER] })
    expect(step.reply).toEqual({ results: [-1] })
    expect(step.keys).not.toHaveProperty([holdOf(OWNER)])
    expect(step.keys[lock]).toMatchObject({ ttl: 10_000 })
  })
})

describe('the read/inspect and write/inspect scripts', () => {
  const inspectBoth = async () => [
    (await fixture.run(scripts.readInspect, { lock })).reply,
    (await fixture.run(scripts.writeInspect, { lock })).reply,
  ]
  const heldBy = (...holders: string[]) => ({
    outcome: 'held',
    ttlMs: expect.any(Number) as number,
    holders,
  })
  const free = { outcome: 'free' }

  test('report readers and writers separately, including a writer that also reads', async () => {
    expect(await inspectBoth()).toEqual([free, free])
    await write(OWNER)
    await write(OWNER, 30_000, 2)
    expect(await inspectBoth()).toEqual([free, heldBy(OWNER, '2')])
    await read(OWNER, 30_000, { writer: OWNER })
    expect(await inspectBoth()).toEqual([heldBy(OWNER, '1'), heldBy(OWNER, '2')])
    await endWrite(OWNER)
    expect(await inspectBoth()).toEqual([heldBy(OWNER, '1'), free])
  })

  test('report hold count 0 for an expired reader, and `wrongType` for a plain lock', async () => {
    await read(OWNER)
    await read(OTHER)
    await fixture.raw.command('DEL', holdOf(OWNER))
    expect(await inspectBoth()).toEqual([heldBy(OWNER, '0', OTHER, '1'), free])
    await fixture.clear()
    await fixture.raw.command('HSET', lock, OTHER, '1')
    expect(await inspectBoth()).toEqual([{ outcome: 'wrongType' }, { outcome: 'wrongType' }])
  })

  test('report a released lock as held in its previous mode until its minimum hold time ends', async () => {
    await write(OWNER)
    await endWrite(OWNER, { keepMs: 10_000 })
    expect(await inspectBoth()).toEqual([free, heldBy(`${OWNER}:00`, '1')])
    await fixture.clear()
    await read(OWNER)
    await endRead(OWNER, { keepMs: 10_000 })
    expect(await inspectBoth()).toEqual([heldBy(`${OWNER}:0`, '1'), free])
  })
})

describe('the read/force and write/force scripts', () => {
  const force = (side: 'read' | 'write', ...owners: string[]) =>
    fixture.run(
      side === 'read' ? scripts.readForce : scripts.writeForce,
      { lock, ...publishArgs, owners },
      { mayShorten: true },
    )

  test('read/force removes the readers named in the arguments, and publishes only when no reader remains', async () => {
    await read(OWNER, 60_000)
    await read(OTHER, 10_000)
    expect(await force('read', OWNER, THIRD)).toEqual({
      reply: { outcome: 'freed' },
      keys: {
        [lock]: hash({ mode: 'read', [OTHER]: '1' }, remainingOf(10_000)),
        ...holds({ [holdOf(OTHER)]: 10_000 }),
      },
      messages: [],
    })
    expect(await force('read', OTHER)).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: [wakeOne] })
  })

  test("write/force removes the given writer but keeps that writer's nested read locks", async () => {
    await write(OWNER, 60_000)
    expect(await force('write', OWNER)).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: wakeAll })
    await write(OWNER, 60_000)
    await read(OWNER, 30_000, { writer: OWNER })
    expect(await force('write', OWNER)).toEqual({
      reply: { outcome: 'freed' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1' }, remainingOf(30_000)),
        ...holds({ [holdOf(OWNER)]: 30_000 }),
      },
      messages: wakeAll,
    })
  })

  test('return `none` if the lock is held in the other mode, or by owners that the arguments do not name', async () => {
    await read(OWNER)
    const reading = { [lock]: hash({ mode: 'read', [OWNER]: '1' }, 30_000) }
    for (const step of [await force('write', OWNER), await force('read', OTHER), await force('read')])
      expect(step).toMatchObject({ reply: { outcome: 'none' }, keys: reading, messages: [] })
    await endRead(OWNER)
    await write(OWNER)
    const writing = { [lock]: hash({ mode: 'write', [`${OWNER}:write`]: '1' }, 30_000) }
    for (const step of [await force('read', OWNER), await force('write', OTHER), await force('write')])
      expect(step).toMatchObject({ reply: { outcome: 'none' }, keys: writing, messages: [] })
  })

  test('free a released lock that is still kept for its minimum hold time', async () => {
    await write(OWNER)
    await endWrite(OWNER, { keepMs: 10_000 })
    expect(await force('write', `${OWNER}:00`)).toMatchObject({ reply: { outcome: 'freed' }, keys: {} })
    await read(OWNER)
    await endRead(OWNER, { keepMs: 10_000 })
    expect(await force('read', `${OWNER}:0`)).toMatchObject({ reply: { outcome: 'freed' }, keys: {} })
  })
})

describe('the write/acquire script', () => {
  test('sets the requested hold count, and extends the TTL to the new lease instead of adding the lease to it', async () => {
    expect(await write(OWNER, 30_000)).toEqual({
      reply: { outcome: 'granted' },
      keys: { [lock]: hash({ mode: 'write', [`${OWNER}:write`]: '1' }, 30_000) },
      messages: [],
    })
    const entered = { [lock]: hash({ mode: 'write', [`${OWNER}:write`]: '2' }, 60_000) }
    expect((await write(OWNER, 60_000, 2)).keys).toEqual(entered)
    expect((await write(OWNER, 60_000, 2)).keys).toEqual(entered)
    expect((await write(OWNER, 10_000)).keys).toEqual(entered)
  })

  test('returns `busy` if another owner holds the write lock, and `reading` if the caller holds the read lock', async () => {
    await write(OTHER)
    expect((await write(OWNER)).reply).toEqual(busyWith(OTHER))
    await fixture.clear()
    await read(OWNER)
    expect((await write(OWNER)).reply).toEqual({ ...busyWith(OWNER), outcome: 'reading', readers: 1 })
  })

  test('refuses a re-entry into a free lock (`lost`) and a writer that has a tombstone (`dead`)', async () => {
    expect((await write(OWNER, 30_000, 2)).reply).toEqual({ outcome: 'lost' })
    await fixture.raw.command('SET', tombstoneOf(`${OWNER}:write`), '1', 'PX', 60_000)
    expect((await write(OWNER)).reply).toEqual({ outcome: 'dead' })
    expect((await read(OWNER)).reply).toEqual({ outcome: 'granted' })
  })
})

describe('the write/release script', () => {
  test('frees the lock at any hold count and notifies readers and writers', async () => {
    await write(OWNER)
    await write(OWNER, 30_000, 3)
    expect(await endWrite(OWNER)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: wakeAll })
  })

  test('downgrades to read mode if nested reads remain, and notifies readers and writers', async () => {
    await write(OWNER, 60_000)
    await read(OWNER, 30_000, { writer: OWNER })
    await read(OTHER, 10_000, { writer: OWNER })
    expect(await endWrite(OWNER)).toEqual({
      reply: { outcome: 'released' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1', [OTHER]: '1' }, remainingOf(30_000)),
        ...holds({ [holdOf(OWNER)]: 30_000, [holdOf(OTHER)]: 10_000 }),
      },
      messages: wakeAll,
    })
    expect((await read(THIRD)).reply).toEqual({ outcome: 'granted' })
  })

  test('frees the lock if the only nested read has expired', async () => {
    await write(OWNER)
    await read(OWNER, 30_000, { writer: OWNER })
    await fixture.raw.command('DEL', holdOf(OWNER))
    expect(await endWrite(OWNER)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: wakeAll })
  })

  test("returns `gone` or `taken` if the owner does not hold the write lock, and keeps that owner's read lock", async () => {
    expect((await endWrite(OWNER)).reply).toEqual({ outcome: 'gone' })
    await read(OWNER)
    const step = await endWrite(OWNER, { tombstoneMs: 60_000 })
    expect(step).toEqual({
      reply: { outcome: 'taken' },
      keys: {
        [lock]: hash({ mode: 'read', [OWNER]: '1' }, 30_000),
        ...holds({ [holdOf(OWNER)]: 30_000 }),
        [tombstoneOf(`${OWNER}:write`)]: text('1', 60_000),
      },
      messages: [],
    })
  })

  test('keeps the lock for the remaining minimum hold, which a duplicate release does not change', async () => {
    await write(OWNER, 60_000)
    const minHoldKeys = { [lock]: hash({ mode: 'write', [`${OWNER}:00`]: '1' }, 20_000) }
    expect(await endWrite(OWNER, { keepMs: 20_000 })).toEqual({
      reply: { outcome: 'released' },
      keys: minHoldKeys,
      messages: wakeAll,
    })
    expect(await endWrite(OWNER, { keepMs: 10_000 })).toMatchObject({
      reply: { outcome: 'released' },
      keys: minHoldKeys,
      messages: [],
    })
    expect((await read(OTHER)).reply).toEqual(busyWith(`${OWNER}:00`))
    expect((await write(OWNER, 30_000, 2)).reply).toEqual({ outcome: 'lost' })
    expect(await endWrite(OWNER)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: wakeAll })
  })
})

test("the expiry keys of readers use the lock's hash tag when the lock name contains braces", async () => {
  const name = 'a{b}c'
  const args = { lock: name, tombstone: `redisson_unlock_latch:${name}:${OWNER}`, owner: OWNER }
  await fixture.run(scripts.readAcquire, { ...UNRESERVED, ...args, writer: '', count: 1, leaseMs: 30_000 })
  const { keys } = await fixture.run(scripts.readAcquire, {
    ...UNRESERVED,
    ...args,
    writer: '',
    count: 2,
    leaseMs: 30_000,
  })
  expect(Object.keys(keys).sort()).toEqual([
    name,
    `${name}:${OWNER}:rwlock_timeout:1`,
    `${name}:${OWNER}:rwlock_timeout:2`,
  ])
})
