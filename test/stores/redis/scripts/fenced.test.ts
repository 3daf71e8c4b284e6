/** The state that the fenced lock's own scripts leave. Its other operations use the plain lock's scripts. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { raw } from '../../../support/raw.ts'
import { evaluate, hash, ScriptFixture, text, type Step } from './fixture.ts'
import { TOMBSTONE_KEY, LOCK as lock, OTHER, OWNER, tombstoneEntry, locks, unlocked } from './arguments.ts'

const TOKEN = 'redisson_lock_token:{orders:42}'
const HIGHEST = '9007199254740991'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

const args = (overrides: Partial<scripts.LockAcquireArgs> = {}): scripts.FencedAcquireArgs => ({
  ...locks.acquire(overrides),
  token: TOKEN,
  fencingTokens: 'counter',
})
const acquire = (
  overrides: Partial<scripts.LockAcquireArgs> = {},
): Promise<Step<scripts.FencedAcquireReply>> => fixture.run(scripts.fencedAcquire, args(overrides))
const granted = (token: number | string) => ({ outcome: 'granted', token: String(token) })
const token = async () => (await fixture.run(scripts.fencedToken, { token: TOKEN })).reply

describe('the fenced/acquire script', () => {
  test('writes the lock hash, stores token 1 without a TTL, and publishes nothing', async () => {
    expect(await acquire({ leaseMs: 20_000 })).toEqual({
      reply: granted(1),
      keys: { [lock]: hash({ [OWNER]: '1' }, 20_000), [TOKEN]: text('1', 'none') },
      messages: [],
    })
  })

  test('issues the next token on re-entry, sets the requested hold count, and only ever extends the TTL', async () => {
    await acquire({ leaseMs: 30_000 })
    expect(await acquire({ count: 2, leaseMs: 10_000 })).toEqual({
      reply: granted(2),
      keys: { [lock]: hash({ [OWNER]: '2' }, 30_000), [TOKEN]: text('2', 'none') },
      messages: [],
    })
    const longer = await acquire({ count: 3, leaseMs: 60_000 })
    expect(longer.keys).toEqual({ [lock]: hash({ [OWNER]: '3' }, 60_000), [TOKEN]: text('3', 'none') })
  })

  test.each([
    ['first acquire', 1],
    ['re-entry', 2],
  ])('grants a duplicate %s, issues a higher token, and keeps the hold count', async (_, count) => {
    await acquire()
    const first = await acquire({ count })
    const again = await acquire({ count })
    expect(first.reply).toEqual(granted(2))
    expect(again.reply).toEqual(granted(3))
    expect(again.keys[lock]).toEqual(hash({ [OWNER]: String(count) }, 30_000))
  })

  test('does not lower the hold count when a duplicate of the first acquire arrives after a re-entry', async () => {
    await acquire()
    await acquire({ count: 2 })
    const late = await acquire()
    expect(late).toMatchObject({ reply: granted(3), keys: { [lock]: hash({ [OWNER]: '2' }, 30_000) } })
  })

  test('issues no token when it returns `busy`, `lost` or `dead`', async () => {
    await acquire({ owner: OTHER })
    const busy = await acquire({ leaseMs: 60_000 })
    expect(busy.reply).toMatchObject({ outcome: 'busy', holder: OTHER })
    expect(busy.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 30_000), [TOKEN]: text('1', 'none') })
    expect((await acquire({ count: 2 })).reply).toEqual({ outcome: 'lost' })
    await fixture.clear()
    expect(await acquire({ count: 2 })).toEqual({ reply: { outcome: 'lost' }, keys: {}, messages: [] })
    await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect(await acquire()).toEqual({
      reply: { outcome: 'dead' },
      keys: { [TOMBSTONE_KEY]: tombstoneEntry },
      messages: [],
    })
  })

  test("returns `busy` for another owner's lock without a TTL", async () => {
    await fixture.raw.command('HSET', lock, OTHER, '1')
    const step = await acquire()
    expect(step.reply).toEqual({ outcome: 'busy', ttlMs: -1, holder: OTHER })
    expect(step.keys).toEqual({ [lock]: hash({ [OTHER]: '1' }, 'none') })
  })

  test('returns `wrongType` for a hash of unrelated data, leaves it intact and issues no token', async () => {
    await fixture.raw.command('HSET', lock, 'name', 'Ada')
    const step = await acquire()
    expect(step.reply).toEqual({ outcome: 'wrongType' })
    expect(step.keys).toEqual({ [lock]: hash({ name: 'Ada' }, 'none') })
  })

  test('keeps counting tokens after a release, a forced release and the deletion of the lock key', async () => {
    await acquire()
    const released = await fixture.run(scripts.lockRelease, locks.release())
    expect(released).toEqual({
      reply: { outcome: 'released' },
      keys: { [TOKEN]: text('1', 'none') },
      messages: [unlocked],
    })
    expect((await acquire()).reply).toEqual(granted(2))
    await fixture.run(scripts.lockForce, locks.force([OWNER]))
    expect((await acquire({ owner: OTHER })).reply).toEqual(granted(3))
    await fixture.raw.command('DEL', lock)
    expect((await acquire()).reply).toEqual(granted(4))
    expect(await token()).toEqual({ outcome: 'known', token: '4' })
  })

  test('returns exact tokens up to 2^53 - 1, and `badToken` beyond that', async () => {
    await fixture.raw.command('SET', TOKEN, '9007199254740989')
    expect((await acquire()).reply).toEqual(granted('9007199254740990'))
    expect((await acquire()).reply).toEqual(granted(HIGHEST))
    expect((await acquire()).reply).toEqual({ outcome: 'badToken' })
    expect(await token()).toEqual({ outcome: 'known', token: HIGHEST })
  })

  test.each([
    '9007199254740992',
    '9223372036854775807',
    '12345678901234567890',
    '-1',
    '1.5',
    '01',
    ' 1',
    'x',
    '',
  ])('returns `badToken` and changes nothing if the token counter is "%s"', async (value) => {
    await fixture.raw.command('SET', TOKEN, value)
    const free = await acquire()
    expect(free).toEqual({
      reply: { outcome: 'badToken' },
      keys: { [TOKEN]: text(value, 'none') },
      messages: [],
    })
    expect(await token()).toEqual({ outcome: 'badToken' })
    await fixture.run(scripts.lockAcquire, locks.acquire())
    const nested = await acquire({ count: 2, leaseMs: 60_000 })
    expect(nested.reply).toEqual({ outcome: 'badToken' })
    expect(nested.keys).toEqual({
      [lock]: hash({ [OWNER]: '1' }, 30_000),
      [TOKEN]: text(value, 'none'),
    })
  })

  test('returns `badToken` if the token key has another type', async () => {
    await fixture.raw.command('RPUSH', TOKEN, 'theirs')
    const step = await acquire()
    expect(step.reply).toEqual({ outcome: 'badToken' })
    expect(Object.keys(step.keys)).toEqual([TOKEN])
    expect(await token()).toEqual({ outcome: 'badToken' })
  })

  test('fails without changing anything when the server is out of memory, also on re-entry', async () => {
    await acquire()
    const setOutOfMemory = (on: boolean) => fixture.raw.command('CONFIG', 'SET', 'maxmemory', on ? '1' : '0')
    const step = await fixture.act(async () => {
      await setOutOfMemory(true)
      try {
        await expect(evaluate(fixture.raw, scripts.fencedAcquire, args({ count: 2 }))).rejects.toThrow(/OOM/)
        await fixture.raw.command('DEL', lock)
        await expect(evaluate(fixture.raw, scripts.fencedAcquire, args())).rejects.toThrow(/OOM/)
      } finally {
        await setOutOfMemory(false)
      }
    })
    expect(step.keys).toEqual({ [TOKEN]: text('1', 'none') })
  })

  test('fails with a permission error, not `badToken`, if the ACL denies the token key', async () => {
    await fixture.raw.command(
      'ACL',
      'SETUSER',
      'poor',
      'on',
      'nopass',
      '~orders:*',
      '~redisson_unlock*',
      '+@all',
    )
    const restricted = await raw(fixture.server.port)
    await restricted.command('AUTH', 'poor', 'x')
    await expect(evaluate(restricted, scripts.fencedAcquire, args())).rejects.toThrow(
      /NOPERM|No permissions/i,
    )
    await restricted[Symbol.asyncDispose]()
  })
})

describe('the fenced/token script', () => {
  test('returns 0 before the first grant and creates no key', async () => {
    expect(await fixture.run(scripts.fencedToken, { token: TOKEN })).toEqual({
      reply: { outcome: 'known', token: '0' },
      keys: {},
      messages: [],
    })
  })
})

test('the fenced/raise script raises the token counter to a minimum and never lowers it', async () => {
  const raise = (floor: number) => fixture.run(scripts.fencedRaise, { token: TOKEN, floor })
  const known = (token: string) => ({
    reply: { outcome: 'known', token },
    keys: { [TOKEN]: text(token, 'none') },
    messages: [],
  })
  expect(await raise(500)).toEqual(known('500'))
  expect(await raise(7)).toEqual(known('500'))
  expect((await acquire()).reply).toEqual(granted(501))
  await fixture.raw.command('SET', TOKEN, 'theirs')
  expect((await raise(900)).reply).toEqual({ outcome: 'badToken' })
  expect(await fixture.raw.command('GET', TOKEN)).toBe('theirs')
})
