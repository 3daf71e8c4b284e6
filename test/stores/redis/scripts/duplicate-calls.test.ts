/** Duplicate and late script calls. Clients resend commands, and an old connection can deliver after a new one. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { hash, ScriptFixture, text, type Step } from './fixture.ts'
import {
  TOMBSTONE_KEY,
  LOCK as lock,
  MUTEX as mutex,
  MUTEX_TOMBSTONE_KEY,
  OTHER,
  OWNER,
  tombstoneEntry,
  locks,
  mutexes,
  unlocked,
} from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

const acquire = (count: number, owner = OWNER): Promise<Step<scripts.LockAcquireReply>> =>
  fixture.run(scripts.lockAcquire, locks.acquire({ count, owner }))
const leave = (count: number): Promise<Step<scripts.LockLeaveReply>> =>
  fixture.run(scripts.lockLeave, { lock, owner: OWNER, count })
const release = (args: Partial<scripts.LockReleaseArgs> = {}): Promise<Step<scripts.LockReleaseReply>> =>
  fixture.run(scripts.lockRelease, locks.release(args))

/** Runs a script twice and asserts that the second run changes no key. */
async function twice<A, R>(
  definition: ScriptDefinition<A, R>,
  args: A,
): Promise<readonly [Step<R>, Step<R>]> {
  const first = await fixture.run(definition, args)
  const second = await fixture.run(definition, args)
  expect(second.keys).toEqual(first.keys)
  return [first, second]
}

describe('a lock script that runs twice', () => {
  test('`acquire` is granted both times and leaves a hold count of 1', async () => {
    const [first, second] = await twice(scripts.lockAcquire, locks.acquire())
    expect([first.reply, second.reply]).toEqual([{ outcome: 'granted' }, { outcome: 'granted' }])
    expect(second.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 30_000) })
  })

  test('re-entry is granted both times and counted once', async () => {
    await acquire(1)
    const [first, second] = await twice(scripts.lockAcquire, locks.acquire({ count: 2 }))
    expect([first.reply, second.reply]).toEqual([{ outcome: 'granted' }, { outcome: 'granted' }])
    expect(second.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 30_000) })
  })

  test('`leave` returns `kept` both times and lowers the hold count once', async () => {
    await acquire(1)
    await acquire(3)
    const [first, second] = await twice(scripts.lockLeave, { lock, owner: OWNER, count: 2 })
    expect([first.reply, second.reply]).toEqual([{ outcome: 'kept' }, { outcome: 'kept' }])
    expect(second.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 30_000) })
  })

  test('`release` returns `gone` the second time and publishes only once', async () => {
    await acquire(1)
    const [first, second] = await twice(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect([first.reply, second.reply]).toEqual([{ outcome: 'released' }, { outcome: 'gone' }])
    expect([first.messages, second.messages]).toEqual([[unlocked], []])
    expect(second.keys).toEqual({ [TOMBSTONE_KEY]: tombstoneEntry })
  })

  test('`release` with a minimum hold leaves the same remaining TTL', async () => {
    await acquire(1)
    const options = { mayShorten: true }
    const args = locks.release({ keepMs: 5_000 })
    await fixture.run(scripts.lockRelease, args, options)
    const second = await fixture.run(scripts.lockRelease, args, options)
    expect(second).toEqual({
      reply: { outcome: 'released' },
      keys: { [lock]: hash({ [`${OWNER}:0`]: '1' }, 5_000) },
      messages: [],
    })
  })

  test('`release` with a minimum hold time is not undone by a delayed renewal or a delayed acquire', async () => {
    await acquire(1)
    const minHoldKeys = { [lock]: hash({ [`${OWNER}:0`]: '1' }, 5_000) }
    await fixture.run(scripts.lockRelease, locks.release({ keepMs: 5_000 }), { mayShorten: true })
    const renewed = await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(renewed).toEqual({ reply: { results: [-1] }, keys: minHoldKeys, messages: [] })
    expect((await acquire(1)).keys).toEqual(minHoldKeys)
    const freed = await fixture.run(scripts.lockRelease, locks.release())
    expect(freed.keys).toEqual({})
  })

  test('`renew` extends the TTL once', async () => {
    await acquire(1)
    const [, second] = await twice(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(second.reply).toEqual({ results: [1] })
    expect(second.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 60_000) })
  })

  test('`force` returns `none` the second time and publishes only once', async () => {
    await acquire(1)
    const [first, second] = await twice(scripts.lockForce, locks.force([OWNER]))
    expect([first.reply, second.reply]).toEqual([{ outcome: 'freed' }, { outcome: 'none' }])
    expect([first.messages, second.messages]).toEqual([[unlocked], []])
  })
})

describe('a mutex script that runs twice', () => {
  test('`acquire` is granted both times', async () => {
    const [first, second] = await twice(scripts.mutexAcquire, mutexes.acquire())
    expect([first.reply, second.reply]).toEqual([{ outcome: 'granted' }, { outcome: 'granted' }])
    expect(second.keys).toEqual({ [mutex]: text(OWNER, 30_000) })
  })

  test('`release` returns `gone` the second time and publishes only once', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const [first, second] = await twice(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    expect([first.reply, second.reply]).toEqual([{ outcome: 'released' }, { outcome: 'gone' }])
    expect([first.messages.length, second.messages.length]).toEqual([1, 0])
    expect(second.keys).toEqual({ [MUTEX_TOMBSTONE_KEY]: tombstoneEntry })
  })

  test('`release` with a minimum hold leaves the same remaining TTL', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const args = mutexes.release({ keepMs: 5_000 })
    await fixture.run(scripts.mutexRelease, args, { mayShorten: true })
    const second = await fixture.run(scripts.mutexRelease, args, { mayShorten: true })
    expect(second).toEqual({
      reply: { outcome: 'released' },
      keys: { [mutex]: text(`${OWNER}:0`, 5_000) },
      messages: [],
    })
  })

  test('`release` with a minimum hold time is not undone by a delayed renewal or a delayed acquire', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const minHoldKeys = { [mutex]: text(`${OWNER}:0`, 5_000) }
    await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs: 5_000 }), { mayShorten: true })
    const late = { mutexes: [mutex], ttlMs: 60_000, owners: [OWNER] }
    const renewed = await fixture.run(scripts.mutexRenew, late)
    expect(renewed).toEqual({ reply: { results: [-1] }, keys: minHoldKeys, messages: [] })
    expect((await fixture.run(scripts.mutexAcquire, mutexes.acquire())).keys).toEqual(minHoldKeys)
    expect((await fixture.run(scripts.mutexRelease, mutexes.release())).keys).toEqual({})
  })

  test('`renew` extends the TTL once', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const [, second] = await twice(scripts.mutexRenew, { mutexes: [mutex], ttlMs: 60_000, owners: [OWNER] })
    expect(second.reply).toEqual({ results: [1] })
    expect(second.keys).toEqual({ [mutex]: text(OWNER, 60_000) })
  })

  test('`force` returns `none` the second time and publishes only once', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const [first, second] = await twice(scripts.mutexForce, mutexes.force(OWNER))
    expect([first.reply, second.reply]).toEqual([{ outcome: 'freed' }, { outcome: 'none' }])
    expect([first.messages.length, second.messages.length]).toEqual([1, 0])
  })
})

describe('a duplicate script call that arrives late', () => {
  test('a duplicate of the first acquire does not lower the hold count after a re-entry', async () => {
    await acquire(1)
    await acquire(2)
    const late = await acquire(1)
    expect(late.reply).toEqual({ outcome: 'granted' })
    expect(late.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 30_000) })
  })

  test('the final release frees the lock even if a duplicate re-entry has left the hold count too high', async () => {
    await acquire(1)
    await acquire(2)
    await leave(1)
    await acquire(2)
    const step = await release()
    expect(step).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [unlocked] })
  })

  test('a duplicate re-entry after the release returns `lost` and acquires nothing', async () => {
    await acquire(1)
    await acquire(2)
    await release()
    expect(await acquire(2)).toEqual({ reply: { outcome: 'lost' }, keys: {}, messages: [] })
  })

  test('a duplicate `leave`, `renew`, `release` or `force` after the release writes and publishes nothing', async () => {
    await acquire(1)
    await release()
    const nothing = { keys: {}, messages: [] }
    expect(await leave(1)).toEqual({ reply: { outcome: 'gone' }, ...nothing })
    expect(await release()).toEqual({ reply: { outcome: 'gone' }, ...nothing })
    const renewed = await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(renewed).toEqual({ reply: { results: [0] }, ...nothing })
    const forced = await fixture.run(scripts.lockForce, locks.force([OWNER]))
    expect(forced).toEqual({ reply: { outcome: 'none' }, ...nothing })
  })

  test("no duplicate lock script call changes the next owner's hold", async () => {
    await acquire(1)
    await release()
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 20_000 }))
    const untouched = { keys: { [lock]: hash({ [OTHER]: '1' }, 20_000) }, messages: [] }
    expect(await acquire(1)).toMatchObject({ reply: { outcome: 'busy' }, ...untouched })
    expect(await acquire(2)).toEqual({ reply: { outcome: 'lost' }, ...untouched })
    expect(await leave(1)).toEqual({ reply: { outcome: 'taken' }, ...untouched })
    expect(await release()).toEqual({ reply: { outcome: 'taken' }, ...untouched })
    expect(await release({ keepMs: 60_000 })).toEqual({ reply: { outcome: 'taken' }, ...untouched })
    const renewed = await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(renewed).toEqual({ reply: { results: [-1] }, ...untouched })
    const forced = await fixture.run(scripts.lockForce, locks.force([OWNER]))
    expect(forced).toEqual({ reply: { outcome: 'none' }, ...untouched })
  })

  test("no duplicate mutex script call changes the next owner's hold", async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 20_000 }))
    const untouched = { keys: { [mutex]: text(OTHER, 20_000) }, messages: [] }
    const acquired = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 60_000 }))
    expect(acquired).toMatchObject({ reply: { outcome: 'busy' }, ...untouched })
    for (const keepMs of [0, 60_000]) {
      const released = await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs }))
      expect(released).toEqual({ reply: { outcome: 'taken' }, ...untouched })
    }
    const renewed = await fixture.run(scripts.mutexRenew, {
      mutexes: [mutex],
      ttlMs: 60_000,
      owners: [OWNER],
    })
    expect(renewed).toEqual({ reply: { results: [-1] }, ...untouched })
    const forced = await fixture.run(scripts.mutexForce, mutexes.force(OWNER))
    expect(forced).toEqual({ reply: { outcome: 'none' }, ...untouched })
  })
})

describe('the tombstone that a release writes', () => {
  test('refuses an acquire by the same owner that arrives after the release', async () => {
    expect((await release({ tombstoneMs: 60_000 })).reply).toEqual({ outcome: 'gone' })
    expect(await acquire(1)).toEqual({
      reply: { outcome: 'dead' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
    await fixture.run(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    const late = await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    expect(late.reply).toEqual({ outcome: 'dead' })
    expect(late.keys).toEqual({ [TOMBSTONE_KEY]: tombstoneEntry, [MUTEX_TOMBSTONE_KEY]: tombstoneEntry })
  })

  test('does not block other owners', async () => {
    await release({ tombstoneMs: 60_000 })
    const { reply, keys } = await acquire(1, OTHER)
    expect(reply).toEqual({ outcome: 'granted' })
    expect(keys).toEqual({ [TOMBSTONE_KEY]: tombstoneEntry, [lock]: hash({ [OTHER]: '1' }, 30_000) })
    await fixture.run(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    const token = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER }))
    expect(token.reply).toEqual({ outcome: 'granted' })
  })
})
