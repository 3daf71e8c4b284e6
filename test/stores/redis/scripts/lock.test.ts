/** The keys, TTLs and messages that each lock script leaves, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { hash, ScriptFixture, text } from './fixture.ts'
import { TOMBSTONE_KEY, LOCK as lock, OTHER, OWNER, tombstoneEntry, locks, unlocked } from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

describe('the lock/acquire script', () => {
  test('writes a hash with the owner, hold count 1 and the lease as TTL, and publishes nothing', async () => {
    expect(await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))).toEqual({
      reply: { outcome: 'granted' },
      keys: { [lock]: hash({ [OWNER]: '1' }, 30_000) },
      messages: [],
    })
  })

  test('sets the requested hold count on re-entry and only ever extends the TTL', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))
    const shorter = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 10_000 }))
    expect(shorter.reply).toEqual({ outcome: 'granted' })
    expect(shorter.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 30_000) })
    const longer = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 3, leaseMs: 60_000 }))
    expect(longer.keys).toEqual({ [lock]: hash({ [OWNER]: '3' }, 60_000) })
    expect(longer.messages).toEqual([])
  })

  test('sets the hold count to the requested value instead of incrementing it', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const step = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 3 }))
    expect(step.keys).toEqual({ [lock]: hash({ [OWNER]: '3' }, 30_000) })
  })

  test('returns `busy` with the holder and its remaining TTL, and leaves the hold unchanged', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const step = await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 60_000 }))
    expect(step.reply).toEqual({ outcome: 'busy', ttlMs: expect.any(Number) as number, holder: OTHER })
    expect(step.reply).toHaveProperty(
      'ttlMs',
      expect.toSatisfy((ms) => Number(ms) > 0 && Number(ms) <= 30_000),
    )
    expect(step.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 30_000) })
    expect(step.messages).toEqual([])
  })

  test('returns `busy` with TTL -1 for a lock without a TTL, and does not set one', async () => {
    await fixture.raw.command('HSET', lock, OTHER, '1')
    const step = await fixture.run(scripts.lockAcquire, locks.acquire())
    expect(step.reply).toEqual({ outcome: 'busy', ttlMs: -1, holder: OTHER })
    expect(step.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 'none') })
  })

  test('sets a TTL when the owner re-enters a lock that has no TTL', async () => {
    await fixture.raw.command('HSET', lock, OWNER, '1')
    const step = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 20_000 }))
    expect(step.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 20_000) })
  })

  test.each([
    ['another thread', '0a1b2c3d-0003-4000-8000-0000000012c1:7'],
    ['a Redisson transaction', '0a1b2c3d-0003-4000-8000-0000000012c1:7:0a1b2c3d4e5f'],
    // Redisson's sorted sets and priority queues pick a random ID, which can be negative, each time they lock.
    ['a thread with a negative ID', '0a1b2c3d-0003-4000-8000-0000000012c1:-4503599627370497'],
  ])('returns `busy` and names the holder when the holder is %s', async (_, holder) => {
    await fixture.raw.command('HSET', lock, holder, '1')
    const { reply } = await fixture.run(scripts.lockAcquire, locks.acquire())
    expect(reply).toEqual({ outcome: 'busy', ttlMs: -1, holder })
  })

  test.each(['read', 'write'] as const)(
    'returns `wrongType` for a read/write lock held in %s mode',
    async (mode) => {
      const holder = `0a1b2c3d-0003-4000-8000-0000000012c1:7${mode === 'write' ? ':write' : ''}`
      await fixture.raw.command('HSET', lock, 'mode', mode, holder, '1')
      const { reply, keys } = await fixture.run(scripts.lockAcquire, locks.acquire())
      expect(reply).toEqual({ outcome: 'wrongType' })
      expect(keys).toEqual({ [lock]: hash({ mode, [holder]: '1' }, 'none') })
    },
  )

  test.each([
    ['free', undefined],
    ['held by another owner', OTHER],
  ])('returns `lost` for a re-entry into a lock that is %s', async (_, holder) => {
    if (holder !== undefined)
      await fixture.run(scripts.lockAcquire, locks.acquire({ owner: holder, leaseMs: 30_000 }))
    const step = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 60_000 }))
    expect(step.reply).toEqual({ outcome: 'lost' })
    expect(step.keys).toEqual(holder === undefined ? {} : { [lock]: hash({ [holder]: '1' }, 30_000) })
  })

  test('returns `dead` to an owner that has a tombstone, whether the lock is free or held', async () => {
    await fixture.raw.command('SET', TOMBSTONE_KEY, '1', 'PX', 60_000)
    const free = await fixture.run(scripts.lockAcquire, locks.acquire())
    expect(free.reply).toEqual({ outcome: 'dead' })
    expect(free.keys).toMatchObject({ [TOMBSTONE_KEY]: { type: 'string', value: '1' } })
    expect(free.keys).not.toHaveProperty([lock])
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const held = await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 60_000 }))
    expect(held.reply).toEqual({ outcome: 'dead' })
    expect(held.keys[lock]).toEqual(hash({ [OTHER]: '1' }, 30_000))
  })

  test.each([
    ['no field that looks like an owner', { name: 'Ada', city: 'London' }],
    ['item IDs and quantities', { 'item:42': '3', 'item:43': '1' }],
    ['an owner and an unrelated field', { [OTHER]: '1', name: 'Ada' }],
    ['only a mode field', { mode: 'read' }],
    ['a field with no number after its colon', { 'user:ada': '1' }],
    ['a field with nothing before its colon', { ':7': '1' }],
    ['a field whose third part is neither hexadecimal nor "write"', { 'user:7:read': '1' }],
  ])('returns `wrongType` for a hash with %s, and leaves it intact', async (_, fields) => {
    await fixture.raw.command('HSET', lock, ...Object.entries(fields).flat())
    const step = await fixture.run(scripts.lockAcquire, locks.acquire())
    expect(step.reply).toEqual({ outcome: 'wrongType' })
    expect(step.keys).toEqual({ [lock]: hash(fields, 'none') })
  })
})

describe('the lock/leave script', () => {
  test('lowers the hold count to the requested value and keeps the TTL', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))
    await fixture.run(scripts.lockAcquire, locks.acquire({ count: 3, leaseMs: 30_000 }))
    const step = await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 2 })
    expect(step).toEqual({
      reply: { outcome: 'kept' },
      keys: { [lock]: hash({ [OWNER]: '2' }, 30_000) },
      messages: [],
    })
  })

  test('never raises the hold count', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))
    const step = await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 2 })
    expect(step.reply).toEqual({ outcome: 'kept' })
    expect(step.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 30_000) })
  })

  test('returns `gone` for a missing lock and creates nothing', async () => {
    const step = await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    expect(step).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
  })

  test("returns `taken` and leaves another owner's hold unchanged", async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const step = await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    expect(step.reply).toEqual({ outcome: 'taken' })
    expect(step.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 30_000) })
  })
})

describe('the lock/release script', () => {
  test.each([1, 5])('deletes the key and publishes 0 once when the hold count is %i', async (count) => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    await fixture.run(scripts.lockAcquire, locks.acquire({ count }))
    expect(await fixture.run(scripts.lockRelease, locks.release())).toEqual({
      reply: { outcome: 'released' },
      keys: {},
      messages: [unlocked],
    })
  })

  test.each([
    ['shorter', 60_000, 5_000],
    ['longer', 5_000, 60_000],
  ])(
    'sets the TTL to the remaining minimum hold when that time is %s than the lease',
    async (_, leaseMs, keepMs) => {
      await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs }))
      const step = await fixture.run(scripts.lockRelease, locks.release({ keepMs }), { mayShorten: true })
      expect(step).toEqual({
        reply: { outcome: 'released' },
        keys: { [lock]: hash({ [`${OWNER}:0`]: '1' }, keepMs) },
        messages: [unlocked],
      })
    },
  )

  test('returns `gone` for a missing lock, and writes and publishes nothing', async () => {
    const step = await fixture.run(scripts.lockRelease, locks.release())
    expect(step).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
    const kept = await fixture.run(scripts.lockRelease, locks.release({ keepMs: 5_000 }))
    expect(kept).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
  })

  test.each([0, 5_000])(
    "returns `taken`, keeps another owner's hold and publishes nothing (keepMs %i)",
    async (keepMs) => {
      await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
      const step = await fixture.run(scripts.lockRelease, locks.release({ keepMs }))
      expect(step).toEqual({
        reply: { outcome: 'taken' },
        keys: { [lock]: hash({ [OTHER]: '1' }, 30_000) },
        messages: [],
      })
    },
  )

  test('frees the lock and writes a tombstone if `tombstoneMs` is set', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const step = await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect(step).toEqual({
      reply: { outcome: 'released' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [unlocked],
    })
  })

  test('writes the tombstone even if the lock is free or held by another owner', async () => {
    const gone = await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect(gone).toEqual({
      reply: { outcome: 'gone' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
    await fixture.clear()
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const taken = await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect(taken).toEqual({
      reply: { outcome: 'taken' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry, [lock]: hash({ [OTHER]: '1' }, 30_000) },
      messages: [],
    })
  })
})

describe('the lock/renew script', () => {
  test('extends the locks that the owner holds, reports locks that are missing or held by another owner, and creates no key', async () => {
    const held = [1, 2, 3].map((number) => `${lock}:${number}`)
    for (const name of held)
      await fixture.run(scripts.lockAcquire, locks.acquire({ lock: name, leaseMs: 20_000 }))
    await fixture.run(scripts.lockAcquire, locks.acquire({ lock: 'taken', owner: OTHER, leaseMs: 20_000 }))
    await fixture.raw.command('SET', 'text', 'a value')
    await fixture.raw.command('HSET', 'data', 'name', 'Ada')
    const names = [...held, 'taken', 'gone', 'text', 'data']
    const step = await fixture.run(scripts.lockRenew, {
      locks: names,
      ttlMs: 30_000,
      owners: names.map(() => OWNER),
    })
    expect(step).toEqual({
      reply: { results: [1, 1, 1, -1, 0, -1, -1] },
      keys: {
        ...Object.fromEntries(held.map((name) => [name, hash({ [OWNER]: '1' }, 30_000)])),
        taken: hash({ [OTHER]: '1' }, 20_000),
        text: text('a value', 'none'),
        data: hash({ name: 'Ada' }, 'none'),
      },
      messages: [],
    })
  })

  test('renews each lock in a batch only if the owner given for that lock holds it', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ lock: 'a', owner: OWNER, leaseMs: 20_000 }))
    await fixture.run(scripts.lockAcquire, locks.acquire({ lock: 'b', owner: OTHER, leaseMs: 20_000 }))
    const renew = (owners: string[]): Promise<unknown> =>
      fixture.run(scripts.lockRenew, { locks: ['a', 'b'], ttlMs: 30_000, owners })
    expect(await renew([OTHER, OWNER])).toMatchObject({ reply: { results: [-1, -1] } })
    expect(await renew([OWNER, OTHER])).toMatchObject({
      reply: { results: [1, 1] },
      keys: { a: { ttl: 30_000 }, b: { ttl: 30_000 } },
    })
  })

  test('never shortens a TTL, and sets a TTL on a lock that has none', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 60_000 }))
    await fixture.raw.command('HSET', 'bare', OWNER, '1')
    const args = { locks: [lock, 'bare'], ttlMs: 30_000, owners: [OWNER, OWNER] }
    const step = await fixture.run(scripts.lockRenew, args)
    expect(step.reply).toEqual({ results: [1, 1] })
    expect(step.keys).toEqual({
      [lock]: hash({ [OWNER]: '1' }, 60_000),
      bare: hash({ [OWNER]: '1' }, 30_000),
    })
  })
})

describe('the lock/inspect script', () => {
  test('returns the remaining TTL and each owner with its hold count', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))
    await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 30_000 }))
    const { reply, keys } = await fixture.run(scripts.lockInspect, { lock })
    expect(reply).toEqual({ outcome: 'held', ttlMs: expect.any(Number) as number, holders: [OWNER, '2'] })
    expect(keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 30_000) })
    await fixture.raw.command('HSET', lock, OTHER, '7')
    await fixture.raw.command('PERSIST', lock)
    const both = await fixture.run(scripts.lockInspect, { lock })
    expect(both.reply).toEqual({ outcome: 'held', ttlMs: -1, holders: [OWNER, '2', OTHER, '7'] })
  })

  test('returns `free` for a missing key and `wrongType` for unrelated data', async () => {
    expect(await fixture.run(scripts.lockInspect, { lock })).toEqual({
      reply: { outcome: 'free' },
      keys: {},
      messages: [],
    })
    await fixture.raw.command('HSET', lock, 'name', 'Ada')
    const { reply } = await fixture.run(scripts.lockInspect, { lock })
    expect(reply).toEqual({ outcome: 'wrongType' })
  })
})

describe('the lock/force script', () => {
  test('removes the owners named in the arguments and publishes once', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const step = await fixture.run(scripts.lockForce, locks.force([OTHER, OWNER]))
    expect(step).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: [unlocked] })
  })

  test('returns `none` and publishes nothing if the arguments do not name the current holder', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER, leaseMs: 30_000 }))
    for (const owners of [[OWNER], []]) {
      expect(await fixture.run(scripts.lockForce, locks.force(owners))).toEqual({
        reply: { outcome: 'none' },
        keys: { [lock]: hash({ [OTHER]: '1' }, 30_000) },
        messages: [],
      })
    }
  })

  test('removes only the owner named in the arguments if the lock has two owners', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))
    await fixture.raw.command('HSET', lock, OTHER, '1')
    const step = await fixture.run(scripts.lockForce, locks.force([OWNER]))
    expect(step.reply).toEqual({ outcome: 'freed' })
    expect(step.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 30_000) })
  })
})
