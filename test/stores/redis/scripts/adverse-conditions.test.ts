/**
 * Lock and mutex scripts with unrelated data under the name, no free memory, denied publishing, and the
 * maximum TTL.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { evaluate, hash, ScriptFixture, text, type Step } from './fixture.ts'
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
} from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

interface Call {
  run(on: Raw): Promise<unknown>
}

function call<A, R>(definition: ScriptDefinition<A, R>, args: A): Call {
  return { run: (on) => evaluate(on, definition, args) }
}

const LOCK_CALLS: Readonly<Record<string, Call>> = {
  acquire: call(scripts.lockAcquire, locks.acquire()),
  'nested acquire': call(scripts.lockAcquire, locks.acquire({ count: 2 })),
  leave: call(scripts.lockLeave, { lock, owner: OWNER, count: 1 }),
  release: call(scripts.lockRelease, locks.release()),
  'release with a tombstone': call(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 })),
  'release with a minimum hold': call(scripts.lockRelease, locks.release({ keepMs: 5_000 })),
  inspect: call(scripts.lockInspect, { lock }),
  force: call(scripts.lockForce, locks.force([OWNER])),
}

const MUTEX_CALLS: Readonly<Record<string, Call>> = {
  acquire: call(scripts.mutexAcquire, mutexes.acquire()),
  release: call(scripts.mutexRelease, mutexes.release()),
  'release with a tombstone': call(scripts.mutexRelease, mutexes.release({ tombstoneMs: 60_000 })),
  'release with a minimum hold': call(scripts.mutexRelease, mutexes.release({ keepMs: 5_000 })),
  inspect: call(scripts.mutexInspect, { mutex }),
  force: call(scripts.mutexForce, mutexes.force(OWNER)),
}

describe('when the key has another type', () => {
  test.each(Object.keys(LOCK_CALLS))('lock/%s fails with WRONGTYPE and changes nothing', async (name) => {
    await fixture.raw.command('SET', lock, 'a value', 'PX', 20_000)
    const step = await fixture.act(() =>
      expect(LOCK_CALLS[name]?.run(fixture.raw)).rejects.toThrow(/WRONGTYPE/),
    )
    expect(step).toMatchObject({ keys: { [lock]: { type: 'string', value: 'a value' } }, messages: [] })
    expect(Object.keys(step.keys)).toEqual([lock])
  })

  test.each(Object.keys(MUTEX_CALLS))('mutex/%s fails with WRONGTYPE and changes nothing', async (name) => {
    await fixture.raw.command('RPUSH', mutex, 'a', 'b')
    const step = await fixture.act(() =>
      expect(MUTEX_CALLS[name]?.run(fixture.raw)).rejects.toThrow(/WRONGTYPE/),
    )
    expect(step.keys).toEqual({ [mutex]: { type: 'list', value: ['a', 'b'], ttl: 'none' } })
    expect(step.messages).toEqual([])
  })
})

describe('when the lock key is a hash of unrelated data', () => {
  const data = { name: 'Ada', city: 'London' }

  test.each(Object.keys(LOCK_CALLS))('lock/%s leaves the hash intact', async (name) => {
    await fixture.raw.command('HSET', lock, ...Object.entries(data).flat())
    const step = await fixture.act(async () => LOCK_CALLS[name]?.run(fixture.raw))
    expect(step.keys[lock]).toEqual(hash(data, 'none'))
    expect(step.messages).toEqual([])
  })

  test('`acquire` and `inspect` report a hash of 2,000 fields as unrelated data (`wrongType`)', async () => {
    const fields = Array.from({ length: 2_000 }, (_, index) => [`field${index}`, 'x'.repeat(100)])
    await fixture.raw.command('HSET', lock, ...fields.flat())
    const acquired = await fixture.run(scripts.lockAcquire, locks.acquire())
    expect(acquired.reply).toEqual({ outcome: 'wrongType' })
    const seen = await fixture.run(scripts.lockInspect, { lock })
    expect(seen.reply).toEqual({ outcome: 'wrongType' })
    expect(await fixture.raw.command('HLEN', lock)).toBe(2_000)
  })
})

describe('lock and mutex scripts on a server that is out of memory', () => {
  const OOM = /OOM/

  beforeEach(async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 20_000 }))
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 20_000 }))
    return () => fixture.raw.command('CONFIG', 'SET', 'maxmemory', 0)
  })

  async function exhaustMemory(): Promise<void> {
    await fixture.raw.command('CONFIG', 'SET', 'maxmemory-policy', 'noeviction')
    await fixture.raw.command('SET', 'ballast', 'x'.repeat(2_000_000))
    await fixture.raw.command('CONFIG', 'SET', 'maxmemory', '1mb')
    await expect(fixture.raw.command('SET', 'more', 'x')).rejects.toThrow(OOM)
  }

  async function runWithoutBallast<A, R>(
    definition: ScriptDefinition<A, R>,
    args: A,
    mayShorten = false,
  ): Promise<Step<R>> {
    const { reply, messages, keys } = await fixture.run(definition, args, { mayShorten })
    return {
      reply,
      messages,
      keys: Object.fromEntries(Object.entries(keys).filter(([key]) => key !== 'ballast')),
    }
  }

  test('refuse a new acquire and write nothing', async () => {
    await exhaustMemory()
    const args = locks.acquire({ lock: 'new' })
    await expect(fixture.run(scripts.lockAcquire, args)).rejects.toThrow(OOM)
    await expect(fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'new' }))).rejects.toThrow(OOM)
    expect(await fixture.raw.command('EXISTS', 'new', args.tombstone)).toBe(0)
  })

  test('still grant a repeated acquire by the holder', async () => {
    await exhaustMemory()
    expect((await runWithoutBallast(scripts.lockAcquire, locks.acquire({ leaseMs: 30_000 }))).reply).toEqual({
      outcome: 'granted',
    })
    const again = await runWithoutBallast(scripts.mutexAcquire, mutexes.acquire({ leaseMs: 30_000 }))
    expect(again.reply).toEqual({ outcome: 'granted' })
    expect(again.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 30_000), [mutex]: text(OWNER, 30_000) })
  })

  test('still lower the hold count', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 20_000 }))
    await exhaustMemory()
    const step = await runWithoutBallast(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    expect(step.reply).toEqual({ outcome: 'kept' })
    expect(step.keys[lock]).toEqual(hash({ [OWNER]: '1' }, 20_000))
  })

  test('still lower the hold count of a lock without a TTL', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 20_000 }))
    await fixture.raw.command('PERSIST', lock)
    await exhaustMemory()
    const step = await runWithoutBallast(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    expect(step.reply).toEqual({ outcome: 'kept' })
    expect(step.keys[lock]).toEqual(hash({ [OWNER]: '1' }, 'none'))
  })

  test('still renew, without creating keys', async () => {
    await exhaustMemory()
    const renewed = await runWithoutBallast(scripts.lockRenew, {
      locks: [lock, 'gone'],
      ttlMs: 30_000,
      owners: [OWNER, OWNER],
    })
    expect(renewed.reply).toEqual({ results: [1, 0] })
    const both = await runWithoutBallast(scripts.mutexRenew, {
      mutexes: [mutex, 'gone'],
      ttlMs: 30_000,
      owners: [OWNER, OWNER],
    })
    expect(both.reply).toEqual({ results: [1, 0] })
    expect(both.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 30_000), [mutex]: text(OWNER, 30_000) })
  })

  test('still release and notify waiters', async () => {
    await exhaustMemory()
    const released = await runWithoutBallast(scripts.lockRelease, locks.release())
    expect(released.reply).toEqual({ outcome: 'released' })
    expect(released.messages).toHaveLength(1)
    const both = await runWithoutBallast(scripts.mutexRelease, mutexes.release())
    expect(both).toMatchObject({ reply: { outcome: 'released' }, keys: {} })
    expect(both.messages).toHaveLength(1)
  })

  test('still release with a minimum hold', async () => {
    await exhaustMemory()
    const released = await runWithoutBallast(scripts.lockRelease, locks.release({ keepMs: 5_000 }), true)
    expect(released.reply).toEqual({ outcome: 'released' })
    const both = await runWithoutBallast(scripts.mutexRelease, mutexes.release({ keepMs: 5_000 }), true)
    expect(both.reply).toEqual({ outcome: 'released' })
    expect(both.keys).toEqual({
      [lock]: hash({ [`${OWNER}:0`]: '1' }, 5_000),
      [mutex]: text(`${OWNER}:0`, 5_000),
    })
  })

  test.each([0, 5_000])(
    'still write a tombstone, even for an owner that does not hold the lock (keepMs %i)',
    async (keepMs) => {
      const ended = { keepMs, tombstoneMs: 60_000 }
      await exhaustMemory()
      expect((await runWithoutBallast(scripts.lockRelease, locks.release(ended), true)).reply).toEqual({
        outcome: 'released',
      })
      expect((await runWithoutBallast(scripts.mutexRelease, mutexes.release(ended), true)).reply).toEqual({
        outcome: 'released',
      })
      const gone = await runWithoutBallast(
        scripts.lockRelease,
        locks.release({ ...ended, lock: 'gone' }),
        true,
      )
      expect(gone.reply).toEqual({ outcome: 'gone' })
      const both = await runWithoutBallast(
        scripts.mutexRelease,
        mutexes.release({ ...ended, mutex: 'gone' }),
        true,
      )
      expect(both.reply).toEqual({ outcome: 'gone' })
      const tombstoneKeys = [
        TOMBSTONE_KEY,
        MUTEX_TOMBSTONE_KEY,
        `redisson_unlock_latch:{gone}:${OWNER}`,
        `holdfast_mutex_tombstone:{gone}:${OWNER}`,
      ]
      for (const key of tombstoneKeys) expect(both.keys[key]).toEqual(tombstoneEntry)
    },
  )

  test('still inspect and force-release', async () => {
    await exhaustMemory()
    expect((await runWithoutBallast(scripts.lockInspect, { lock })).reply).toMatchObject({
      outcome: 'held',
      holders: [OWNER, '1'],
    })
    expect((await runWithoutBallast(scripts.mutexInspect, { mutex })).reply).toMatchObject({
      outcome: 'held',
      holder: OWNER,
    })
    expect((await runWithoutBallast(scripts.lockForce, locks.force([OWNER]))).reply).toEqual({
      outcome: 'freed',
    })
    const both = await runWithoutBallast(scripts.mutexForce, mutexes.force(OWNER))
    expect(both).toMatchObject({ reply: { outcome: 'freed' }, keys: {} })
  })
})

describe('lock and mutex scripts that cannot publish', () => {
  let quiet: Raw

  beforeAll(async () => {
    await fixture.raw.command('ACL', 'SETUSER', 'quiet', 'on', '>secret', '~*', '+@all', 'resetchannels')
    quiet = await raw(fixture.server.port)
    await quiet.command('AUTH', 'quiet', 'secret')
  })
  afterAll(() => quiet[Symbol.asyncDispose]())

  test('still release and force-release, and return `unannounced`', async () => {
    const refused = { reply: { outcome: 'unannounced' }, keys: {}, messages: [] }
    const via = { via: quiet }
    await fixture.run(scripts.lockAcquire, locks.acquire(), via)
    expect(await fixture.run(scripts.lockRelease, locks.release(), via)).toEqual(refused)
    await fixture.run(scripts.lockAcquire, locks.acquire(), via)
    expect(await fixture.run(scripts.lockForce, locks.force([OWNER]), via)).toEqual(refused)
    await fixture.run(scripts.mutexAcquire, mutexes.acquire(), via)
    expect(await fixture.run(scripts.mutexRelease, mutexes.release(), via)).toEqual(refused)
    await fixture.run(scripts.mutexAcquire, mutexes.acquire(), via)
    expect(await fixture.run(scripts.mutexForce, mutexes.force(OWNER), via)).toEqual(refused)
  })

  test('return `unannounced` for a release with a minimum hold', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const args = locks.release({ keepMs: 5_000 })
    const { reply } = await fixture.run(scripts.lockRelease, args, { via: quiet, mayShorten: true })
    expect(reply).toEqual({ outcome: 'unannounced' })
  })

  test('still write the tombstone', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const step = await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }), {
      via: quiet,
    })
    expect(step).toEqual({
      reply: { outcome: 'unannounced' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
  })

  test('still release if the server does not know the publish command', async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const step = await fixture.run(scripts.lockRelease, locks.release({ publish: 'NOSUCHPUBLISH' }))
    expect(step).toEqual({ reply: { outcome: 'unannounced' }, keys: {}, messages: [] })
  })
})

describe('the maximum TTL, 2^53 - 1 ms', () => {
  const MAX_TTL_MS = Number.MAX_SAFE_INTEGER
  const DAY_MS = 86_400_000

  async function expectTtl(key: string): Promise<void> {
    expect(Number(await fixture.raw.command('PTTL', key))).toSatisfy(
      (ms: number) => ms <= MAX_TTL_MS && ms > MAX_TTL_MS - DAY_MS,
    )
  }

  test("works for a lock's lease, renewal, minimum hold and tombstone", async () => {
    await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: MAX_TTL_MS }))
    await expectTtl(lock)
    await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 1 }))
    await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    await expectTtl(lock)
    const busy = await fixture.run(scripts.lockAcquire, locks.acquire({ owner: OTHER }))
    expect(busy.reply).toHaveProperty(
      'ttlMs',
      expect.toSatisfy((ms) => Number(ms) > MAX_TTL_MS - DAY_MS),
    )
    await fixture.run(scripts.lockAcquire, locks.acquire({ lock: 'short', leaseMs: 30_000 }))
    await fixture.run(scripts.lockRenew, { locks: ['short'], ttlMs: MAX_TTL_MS, owners: [OWNER] })
    await expectTtl('short')
    await fixture.run(scripts.lockRelease, locks.release({ keepMs: MAX_TTL_MS, tombstoneMs: MAX_TTL_MS }))
    await expectTtl(lock)
    await expectTtl(TOMBSTONE_KEY)
  })

  test("works for a mutex's lease, renewal, minimum hold and tombstone", async () => {
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ leaseMs: MAX_TTL_MS }))
    await expectTtl(mutex)
    const busy = await fixture.run(scripts.mutexAcquire, mutexes.acquire({ owner: OTHER }))
    expect(busy.reply).toHaveProperty(
      'ttlMs',
      expect.toSatisfy((ms) => Number(ms) > MAX_TTL_MS - DAY_MS),
    )
    await fixture.run(scripts.mutexAcquire, mutexes.acquire({ mutex: 'short', leaseMs: 30_000 }))
    await fixture.run(scripts.mutexRenew, { mutexes: ['short'], ttlMs: MAX_TTL_MS, owners: [OWNER] })
    await expectTtl('short')
    await fixture.run(scripts.mutexRelease, mutexes.release({ keepMs: MAX_TTL_MS, tombstoneMs: MAX_TTL_MS }))
    await expectTtl(mutex)
    await expectTtl(MUTEX_TOMBSTONE_KEY)
  })
})
