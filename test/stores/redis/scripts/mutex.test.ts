/** The keys, TTLs and messages that each mutex script leaves, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { hash, ScriptFixture, text } from './fixture.ts'
import {
  MUTEX as mutex,
  MUTEX_TOMBSTONE_KEY,
  OTHER,
  OWNER,
  tombstoneEntry,
  mutexUnlocked,
  mutexes,
} from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

describe('the mutex/acquire script', () => {
  test('stores the owner as a string with the lease as TTL, like SET NX PX', async () => {
    expect(await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 30_000 }))).toEqual({
      reply: { outcome: 'granted' },
      keys: { [mutex]: text(OWNER, 30_000) },
      messages: [],
    })
  })

  test('grants a repeated request by the same owner and only ever extends the TTL', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 30_000 }))
    const shorter = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 10_000 }))
    expect(shorter.reply).toEqual({ outcome: 'granted' })
    expect(shorter.keys).toEqual({ [mutex]: text(OWNER, 30_000) })
    const longer = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 60_000 }))
    expect(longer.keys).toEqual({ [mutex]: text(OWNER, 60_000) })
  })

  test('returns `busy` with the holder and its remaining TTL, and leaves the hold unchanged', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const step = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 60_000 }))
    expect(step.reply).toEqual({ outcome: 'busy', ttlMs: expect.any(Number) as number, holder: OTHER })
    expect(step.reply).toHaveProperty(
      'ttlMs',
      expect.toSatisfy((ms) => Number(ms) > 0 && Number(ms) <= 30_000),
    )
    expect(step.keys).toEqual({ [mutex]: text(OTHER, 30_000) })
  })

  test('sets a TTL on a key that has no TTL only if the caller is the holder', async () => {
    await fixture.raw.command('SET', mutex, OTHER)
    const busy = await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    expect(busy.reply).toEqual({ outcome: 'busy', ttlMs: -1, holder: OTHER })
    expect(busy.keys).toEqual({ [mutex]: text(OTHER, 'none') })
    await fixture.raw.command('SET', mutex, OWNER)
    const own = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 20_000 }))
    expect(own.keys).toEqual({ [mutex]: text(OWNER, 20_000) })
  })

  test('returns `busy` if the key holds an empty string', async () => {
    await fixture.raw.command('SET', mutex, '')
    const { reply } = await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    expect(reply).toEqual({ outcome: 'busy', ttlMs: -1, holder: '' })
  })

  test('returns `dead` to an owner that has a tombstone, whether the mutex is free or held', async () => {
    await fixture.raw.command('SET', MUTEX_TOMBSTONE_KEY, '1', 'PX', 60_000)
    const free = await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    expect(free.reply).toEqual({ outcome: 'dead' })
    expect(free.keys).not.toHaveProperty([mutex])
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const held = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 60_000 }))
    expect(held.reply).toEqual({ outcome: 'dead' })
    expect(held.keys[mutex]).toEqual(text(OTHER, 30_000))
  })
})

describe('the mutex/release script', () => {
  test('deletes the key and publishes 0 once', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    expect(await fixture.run(scripts.mutexRelease, mutexes.release())).toEqual({
      reply: { outcome: 'released' },
      keys: {},
      messages: [mutexUnlocked],
    })
  })

  test.each([
    ['shorter', 60_000, 5_000],
    ['longer', 5_000, 60_000],
  ])(
    'sets the TTL to the remaining minimum hold when that time is %s than the lease',
    async (_, leaseMs, keepMs) => {
      await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs }))
      const step = await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs }), { mayShorten: true })
      expect(step).toEqual({
        reply: { outcome: 'released' },
        keys: { [mutex]: text(`${OWNER}:0`, keepMs) },
        messages: [mutexUnlocked],
      })
    },
  )

  test.each([0, 5_000])(
    'returns `gone` for a missing key, and writes and publishes nothing (keepMs %i)',
    async (keepMs) => {
      const step = await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs }))
      expect(step).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [] })
    },
  )

  test.each([0, 5_000])(
    "returns `taken`, keeps another owner's hold and publishes nothing (keepMs %i)",
    async (keepMs) => {
      await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 30_000 }))
      const step = await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs }))
      expect(step).toEqual({
        reply: { outcome: 'taken' },
        keys: { [mutex]: text(OTHER, 30_000) },
        messages: [],
      })
    },
  )

  test('frees the mutex and writes a tombstone if `tombstoneMs` is set', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const step = await fixture.run(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    expect(step).toEqual({
      reply: { outcome: 'released' },
      keys: { [MUTEX_TOMBSTONE_KEY]: tombstoneEntry },
      messages: [mutexUnlocked],
    })
  })

  test('writes the tombstone even if the mutex is free or held by another owner', async () => {
    const gone = await fixture.run(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    expect(gone).toEqual({
      reply: { outcome: 'gone' },
      keys: { [MUTEX_TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
    await fixture.clear()
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 30_000 }))
    const taken = await fixture.run(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 }))
    expect(taken).toEqual({
      reply: { outcome: 'taken' },
      keys: { [MUTEX_TOMBSTONE_KEY]: tombstoneEntry, [mutex]: text(OTHER, 30_000) },
      messages: [],
    })
  })
})

describe('the mutex/renew script', () => {
  test('extends the mutexes that the owner holds, reports mutexes that are missing or held by another owner, and creates no key', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'short', leaseMs: 20_000 }))
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'long', leaseMs: 60_000 }))
    await fixture.run(
      scripts.mutexAcquire,
      mutexes.acquire({ mutex: 'taken', owner: OTHER, leaseMs: 20_000 }),
    )
    await fixture.raw.command('SET', 'bare', OWNER)
    await fixture.raw.command('HSET', 'data', 'name', 'Ada')
    const names = ['short', 'long', 'taken', 'gone', 'bare', 'data']
    const step = await fixture.run(scripts.mutexRenew, {
      mutexes: names,
      ttlMs: 30_000,
      owners: names.map(() => OWNER),
    })
    expect(step).toEqual({
      reply: { results: [1, 1, -1, 0, 1, -1] },
      keys: {
        short: text(OWNER, 30_000),
        long: text(OWNER, 60_000),
        taken: text(OTHER, 20_000),
        bare: text(OWNER, 30_000),
        data: hash({ name: 'Ada' }, 'none'),
      },
      messages: [],
    })
  })

  test('renews each mutex in a batch only if the owner given for that mutex holds it', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'a', owner: OWNER, leaseMs: 20_000 }))
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'b', owner: OTHER, leaseMs: 20_000 }))
    const renew = (owners: string[]): Promise<unknown> =>
      fixture.run(scripts.mutexRenew, { mutexes: ['a', 'b'], ttlMs: 30_000, owners })
    expect(await renew([OTHER, OWNER])).toMatchObject({ reply: { results: [-1, -1] } })
    expect(await renew([OWNER, OTHER])).toMatchObject({
      reply: { results: [1, 1] },
      keys: { a: { ttl: 30_000 }, b: { ttl: 30_000 } },
    })
  })
})

describe('the mutex/inspect script', () => {
  test('returns the holder and its remaining TTL, or `free`', async () => {
    expect((await fixture.run(scripts.mutexInspect, { mutex })).reply).toEqual({ outcome: 'free' })
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 30_000 }))
    const { reply, keys } = await fixture.run(scripts.mutexInspect, { mutex })
    expect(reply).toEqual({ outcome: 'held', ttlMs: expect.any(Number) as number, holder: OWNER })
    expect(reply).toHaveProperty(
      'ttlMs',
      expect.toSatisfy((ms) => Number(ms) > 0 && Number(ms) <= 30_000),
    )
    expect(keys).toEqual({ [mutex]: text(OWNER, 30_000) })
    await fixture.raw.command('PERSIST', mutex)
    const bare = await fixture.run(scripts.mutexInspect, { mutex })
    expect(bare.reply).toEqual({ outcome: 'held', ttlMs: -1, holder: OWNER })
  })
})

describe('the mutex/force script', () => {
  test('removes the given holder and publishes once', async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire())
    const step = await fixture.run(scripts.mutexForce, mutexes.force(OWNER))
    expect(step).toEqual({ reply: { outcome: 'freed' }, keys: {}, messages: [mutexUnlocked] })
  })

  test('returns `none` and publishes nothing if the mutex is free or has another holder', async () => {
    const free = await fixture.run(scripts.mutexForce, mutexes.force(OWNER))
    expect(free).toEqual({ reply: { outcome: 'none' }, keys: {}, messages: [] })
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER, leaseMs: 30_000 }))
    expect(await fixture.run(scripts.mutexForce, mutexes.force(OWNER))).toEqual({
      reply: { outcome: 'none' },
      keys: { [mutex]: text(OTHER, 30_000) },
      messages: [],
    })
  })
})
