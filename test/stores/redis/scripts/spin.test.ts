/** The state that the spin lock scripts leave: the same as for a plain lock, but without messages. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { hash, ScriptFixture } from './fixture.ts'
import { TOMBSTONE_KEY, LOCK as lock, OTHER, OWNER, tombstoneEntry, locks } from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

const acquire = (args: Partial<scripts.LockAcquireArgs> = {}) =>
  fixture.run(scripts.lockAcquire, locks.acquire(args))
const release = (args: Partial<scripts.SpinReleaseArgs> = {}, mayShorten = false) => {
  const all = {
    lock,
    tombstone: TOMBSTONE_KEY,
    owner: OWNER,
    keepMs: 0,
    ttlRange: '',
    tombstoneMs: 0,
    ...args,
  }
  return fixture.run(scripts.spinRelease, all, { mayShorten })
}

describe('the spin/release script', () => {
  test.each([1, 5])('deletes the key and publishes nothing when the hold count is %i', async (count) => {
    await acquire()
    await acquire({ count })
    expect(await release()).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [] })
  })

  test.each([
    ['shorter', 60_000, 5_000],
    ['longer', 5_000, 60_000],
  ])(
    'sets the TTL to the remaining minimum hold when that time is %s than the lease',
    async (_, leaseMs, keepMs) => {
      await acquire({ leaseMs })
      expect(await release({ keepMs }, true)).toEqual({
        reply: { outcome: 'released' },
        keys: { [lock]: hash({ [`${OWNER}:0`]: '1' }, keepMs) },
        messages: [],
      })
      // A duplicate keeps the remaining TTL. A release without a minimum hold frees the lock.
      expect((await release({ keepMs: 90_000 })).keys).toEqual({
        [lock]: hash({ [`${OWNER}:0`]: '1' }, keepMs),
      })
      expect(await release()).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [] })
    },
  )

  test("returns `gone` for a missing lock and `taken` for another owner's, and changes nothing", async () => {
    expect(await release()).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
    expect(await release({ keepMs: 5_000 })).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
    await acquire({ owner: OTHER })
    for (const keepMs of [0, 5_000])
      expect(await release({ keepMs })).toEqual({
        reply: { outcome: 'taken' },
        keys: { [lock]: hash({ [OTHER]: '1' }, 30_000) },
        messages: [],
      })
  })

  test('writes the requested tombstone whether or not the owner holds the lock', async () => {
    await acquire()
    const held = await release({ tombstoneMs: 60_000 })
    expect(held).toEqual({
      reply: { outcome: 'released' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
    const gone = await release({ tombstoneMs: 60_000 })
    expect(gone).toEqual({
      reply: { outcome: 'gone' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
    expect((await acquire()).reply).toEqual({ outcome: 'dead' })
  })

  test('succeeds when the server is out of memory', async () => {
    await acquire()
    await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '1')
    try {
      expect((await release({ keepMs: 5_000, tombstoneMs: 60_000 }, true)).reply).toEqual({
        outcome: 'released',
      })
      expect((await release({ tombstoneMs: 60_000 })).reply).toEqual({ outcome: 'released' })
    } finally {
      await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '0')
    }
  })
})

describe('the spin/force script', () => {
  test('removes the owners named in the arguments without publishing', async () => {
    await acquire()
    const step = await fixture.run(scripts.spinForce, { lock, owners: [OTHER, OWNER] })
    expect(step).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: [] })
  })

  test('returns `none` and keeps the lock if the arguments do not name the current holder', async () => {
    await acquire({ owner: OTHER })
    for (const owners of [[OWNER], []])
      expect(await fixture.run(scripts.spinForce, { lock, owners })).toEqual({
        reply: { outcome: 'none' },
        keys: { [lock]: hash({ [OTHER]: '1' }, 30_000) },
        messages: [],
      })
  })
})
