/** Duplicate and late calls of the read/write lock scripts. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { hash, ScriptFixture, text } from './fixture.ts'
import { OTHER, OWNER, UNRESERVED } from './arguments.ts'

const lock = 'orders:42'
const publishArgs = { channel: 'redisson_rwlock:{orders:42}', publish: 'PUBLISH' }
const tombstoneOf = (owner: string) => `redisson_unlock_latch:{${lock}}:${owner}`
const holdOf = (owner: string, i = 1) => `{${lock}}:${owner}:rwlock_timeout:${i}`

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

const read = (owner: string, { count = 1, writer = '' } = {}) =>
  fixture.run(scripts.readAcquire, {
    ...UNRESERVED,
    lock,
    tombstone: tombstoneOf(owner),
    owner,
    writer,
    count,
    leaseMs: 30_000,
  })
const leaveRead = (owner: string, count: number) => fixture.run(scripts.readLeave, { lock, owner, count })
const endRead = (owner: string, { tombstoneMs = 0 } = {}) =>
  fixture.run(
    scripts.readRelease,
    { lock, tombstone: tombstoneOf(owner), owner, ...publishArgs, keepMs: 0, ttlRange: '', tombstoneMs },
    { mayShorten: true },
  )
const write = (owner: string, count = 1) =>
  fixture.run(scripts.writeAcquire, {
    ...UNRESERVED,
    lock,
    tombstone: tombstoneOf(`${owner}:write`),
    owner,
    count,
    leaseMs: 30_000,
  })
const endWrite = (owner: string, { tombstoneMs = 0 } = {}) =>
  fixture.run(
    scripts.writeRelease,
    {
      lock,
      tombstone: tombstoneOf(`${owner}:write`),
      owner,
      ...publishArgs,
      keepMs: 0,
      ttlRange: '',
      tombstoneMs,
    },
    { mayShorten: true },
  )
const fieldsOf = async () => (await fixture.act(() => Promise.resolve())).keys[lock]?.value

describe('a read/write lock script that runs twice', () => {
  test('`acquire`, re-entry and `leave` change nothing the second time', async () => {
    for (const step of [() => read(OWNER), () => read(OWNER, { count: 2 }), () => leaveRead(OWNER, 1)]) {
      const first = await step()
      const second = await step()
      expect(second).toEqual({ ...first, messages: [] })
    }
    await fixture.clear()
    for (const step of [() => write(OWNER), () => write(OWNER, 2)]) {
      const first = await step()
      expect(await step()).toEqual(first)
    }
  })

  test('`release` publishes only the first time, then returns `gone` or `taken`', async () => {
    await read(OWNER)
    expect((await endRead(OWNER)).messages).toHaveLength(1)
    expect(await endRead(OWNER)).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
    await write(OWNER)
    expect((await endWrite(OWNER)).messages.map(({ payload }) => payload)).toEqual(['1', '0'])
    await read(OTHER)
    expect(await endWrite(OWNER)).toMatchObject({ reply: { outcome: 'taken' }, messages: [] })
    expect(await endRead(OWNER)).toMatchObject({ reply: { outcome: 'taken' }, messages: [] })
    expect(await fieldsOf()).toEqual({ mode: 'read', [OTHER]: '1' })
  })
})

describe('a duplicate read/write lock call that arrives late', () => {
  test('a tombstone for a read lock refuses only late read acquires, and one for a write lock only late write acquires', async () => {
    await read(OWNER)
    await endRead(OWNER, { tombstoneMs: 60_000 })
    expect((await read(OWNER)).reply).toEqual({ outcome: 'dead' })
    expect((await write(OWNER)).reply).toEqual({ outcome: 'granted' })
    // A read inside the write needs a new owner ID, because the old one has a tombstone.
    expect((await read(OWNER, { writer: OWNER })).reply).toEqual({ outcome: 'dead' })
    expect((await read(OTHER, { writer: OWNER })).reply).toEqual({ outcome: 'granted' })
    await endRead(OTHER)
    await endWrite(OWNER, { tombstoneMs: 60_000 })
    expect((await write(OWNER)).reply).toEqual({ outcome: 'dead' })
  })

  test('a duplicate re-entry after the release returns `lost` and acquires nothing', async () => {
    await read(OTHER)
    await read(OWNER)
    await endRead(OWNER)
    expect((await read(OWNER, { count: 2 })).reply).toEqual({ outcome: 'lost' })
    expect(await fieldsOf()).toEqual({ mode: 'read', [OTHER]: '1' })
    await endRead(OTHER)
    expect((await write(OWNER, 2)).reply).toEqual({ outcome: 'lost' })
    expect(await fieldsOf()).toBeUndefined()
  })

  test('the final release deletes all keys, even those that a duplicate re-entry created', async () => {
    await read(OWNER)
    await read(OWNER, { count: 2 })
    await leaveRead(OWNER, 1)
    expect((await read(OWNER, { count: 2 })).keys).toMatchObject({ [holdOf(OWNER, 2)]: text('1', 30_000) })
    expect((await endRead(OWNER)).keys).toEqual({})
  })

  test('a duplicate `leave` (nested release) does not free the lock after the owner has re-entered it again', async () => {
    await read(OWNER)
    await read(OWNER, { count: 2 })
    await leaveRead(OWNER, 1)
    await read(OWNER, { count: 2 })
    expect((await leaveRead(OWNER, 1)).keys).toMatchObject({
      [lock]: hash({ mode: 'read', [OWNER]: '1' }, 30_000),
      [holdOf(OWNER)]: text('1', 30_000),
    })
  })

  test('a duplicate write release keeps the read lock that was nested in the write lock', async () => {
    await write(OWNER)
    await read(OWNER, { writer: OWNER })
    await endWrite(OWNER)
    const late = await endWrite(OWNER)
    expect(late).toMatchObject({ reply: { outcome: 'taken' }, messages: [] })
    expect(await fieldsOf()).toEqual({ mode: 'read', [OWNER]: '1' })
  })

  test("a read release does not end the same owner's write lock", async () => {
    await write(OWNER)
    await read(OWNER, { writer: OWNER })
    await endRead(OWNER)
    expect(await endRead(OWNER)).toMatchObject({ reply: { outcome: 'taken' }, messages: [] })
    expect(await fieldsOf()).toEqual({ mode: 'write', [`${OWNER}:write`]: '1' })
  })

  test('a renewal does not restore a released reader', async () => {
    await read(OWNER)
    await endRead(OWNER)
    await read(OTHER)
    const args = { locks: [lock], ttlMs: 60_000, owners: [OWNER] }
    const step = await fixture.run(scripts.readRenew, args)
    expect(step.reply).toEqual({ results: [-1] })
    expect(step.keys).toEqual({
      [lock]: hash({ mode: 'read', [OTHER]: '1' }, 30_000),
      [holdOf(OTHER)]: text('1', 30_000),
    })
  })
})

describe('read/write lock scripts under adverse conditions', () => {
  test('release readers and writers, with tombstones, when the server is out of memory', async () => {
    await read(OWNER)
    await read(OTHER)
    await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '1')
    try {
      await expect(read('9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:58')).rejects.toThrow(/OOM/)
      expect((await endRead(OWNER, { tombstoneMs: 60_000 })).reply).toEqual({ outcome: 'released' })
      expect((await endRead(OTHER)).reply).toEqual({ outcome: 'released' })
      await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '0')
      await fixture.clear()
      await write(OWNER)
      await read(OWNER, { writer: OWNER })
      await read(OWNER, { count: 2 })
      await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '1')
      expect((await leaveRead(OWNER, 1)).reply).toEqual({ outcome: 'kept' })
      expect((await endWrite(OWNER, { tombstoneMs: 60_000 })).reply).toEqual({ outcome: 'released' })
      expect(await fieldsOf()).toEqual({ mode: 'read', [OWNER]: '1' })
    } finally {
      await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '0')
    }
  })

  test('free the lock and return `unannounced` if publishing fails', async () => {
    const refused = { ...publishArgs, publish: 'NOSUCHCOMMAND' }
    await read(OWNER)
    const args = {
      lock,
      tombstone: tombstoneOf(OWNER),
      owner: OWNER,
      keepMs: 0,
      ttlRange: '',
      tombstoneMs: 0,
    }
    const reading = await fixture.run(scripts.readRelease, { ...args, ...refused })
    expect(reading).toEqual({ reply: { outcome: 'unannounced' }, keys: {}, messages: [] })
    await write(OWNER)
    const writing = await fixture.run(scripts.writeRelease, { ...args, ...refused })
    expect(writing).toEqual({ reply: { outcome: 'unannounced' }, keys: {}, messages: [] })
    await read(OWNER)
    const forced = await fixture.run(scripts.readForce, { lock, ...refused, owners: [OWNER] })
    expect(forced.reply).toEqual({ outcome: 'unannounced' })
    await write(OWNER)
    const taken = await fixture.run(scripts.writeForce, { lock, ...refused, owners: [OWNER] })
    expect(taken.reply).toEqual({ outcome: 'unannounced' })
  })
})
