/** Fencing tokens and the guards that check them. */
import { expect, test } from 'vitest'
import { RedisGuard, StaleTokenError, TokenFloor } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { raw } from '../../support/raw.ts'
import { openFixture } from '../support/fixture.ts'

simulateEachTest()

const NAMES = Array.from({ length: 500 }, (_, i) => `order:${i}`)

test('fault 122: fenced locks leave exactly one counter key per name, however often they are acquired', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ fencingTokens: 'counter' })
  for (let round = 1; round <= 3; round += 1) {
    const tokens = await Promise.all(
      NAMES.map((name) => holdfast.fencedLock(name).using((lease) => lease.token)),
    )
    expect(new Set(tokens)).toEqual(new Set([round]))
    expect(await fixture.command('DBSIZE')).toBe(NAMES.length)
  }
  expect(await fixture.command('PTTL', 'redisson_lock_token:{order:0}')).toBe(-1)
})

test('fault 122: the fencing token keeps increasing after forceRelease(), expiry and a restart with persistence', async () => {
  await using fixture = await openFixture(['--appendonly', 'yes', '--appendfsync', 'always'])
  const lock = fixture.holdfast({ fencingTokens: 'counter' }).fencedLock('order')
  const tokens = [(await lock.acquire()).token]
  await lock.forceRelease()
  const short = await lock.acquire({ leaseTime: 50 })
  tokens.push(short.token)
  await expect(lock.acquire().then((lease) => tokens.push(lease.token) > 0)).resolves.toBe(true)
  expect(short.held).toBe(false)
  await fixture.server.kill()
  await fixture.server.start()
  const connection = await raw(fixture.port)
  await connection.command('DEL', 'order')
  await connection[Symbol.asyncDispose]()
  expect(tokens).toEqual([1, 2, 3])
  // The acquire is repeated after the pause that follows a restart, which uses up another token.
  expect((await lock.acquire()).token).toBeGreaterThan(3)
})

test('fault 122: by default, a guard accepts only the new holder after a restart without data', async () => {
  await using fixture = await openFixture()
  const acquire = () => fixture.holdfast().fencedLock('order').acquire({ leaseTime: 600_000 })
  const floor = new TokenFloor('order')
  const stale = await acquire()
  floor.pass(stale.token)
  await fixture.server.kill()
  await fixture.server.start()
  floor.pass((await acquire()).token)
  expect(() => floor.pass(stale.token)).toThrow(StaleTokenError)
})

test('fault 122: a clock token rises in a hand-off after the counter was evicted', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast().fencedLock('order')
  const [first, second] = [lock.acquire(), lock.acquire()]
  const lease = await first
  expect(await fixture.command('DEL', 'redisson_lock_token:{order}')).toBe(1)
  await lease.release()
  expect((await second).token).toBeGreaterThan(lease.token)
})

test('fault 123: RedisGuard rejects a write with a stale token once the next holder has read the value', async () => {
  await using fixture = await openFixture()
  const guard = new RedisGuard(fixture.ioredis())
  const account = guard.value('account:42')
  const late = await fixture.holdfast().fencedLock('lock:account:42').acquire({ leaseTime: 100 })
  await account.write(late.token, '100')
  expect(await account.read(late.token)).toBe('100')
  // The stale holder pauses here, then writes without checking its lease.
  const next = await fixture.holdfast().fencedLock('lock:account:42').acquire()
  expect(await account.read(next.token)).toBe('100')
  await expect(account.write(late.token, '90')).rejects.toMatchObject({
    code: 'HOLDFAST_STALE_TOKEN',
    token: late.token,
    floor: next.token,
  })
  await account.write(next.token, '110')
  expect(await account.read(next.token)).toBe('110')
})
