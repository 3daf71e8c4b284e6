/** The fenced lock's token counter in Redis, and how Holdfast shares it with a simulated Redisson client. */
import { describe, expect, test } from 'vitest'
import { PeerFencedLock } from '../imitation/lock.ts'
import { hash, text } from '../imitation/snapshot.ts'
import { eventually } from '../../support/eventually.ts'
import { A, B, openHoldfast, setUpLayoutFixture } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)

const TOKEN = 'redisson_lock_token:{n}'
const tokenKey = (token: number) => ({ [TOKEN]: text(token, 'none') })
const released = [{ channel: 'redisson_lock__channel:{n}', payload: '0' }]
const ours = async () => (await openHoldfast(fixture, { fencingTokens: 'counter' })).fencedLock('n')
const peer = (owner = A) => new PeerFencedLock(fixture.raw, 'n', owner)

describe('a fenced lock on Redis', () => {
  test('increments the token on every acquire and re-entry, and keeps the token after a release, a forced release and expiry', async () => {
    const lock = await ours()
    const first = await act(() => lock.acquire({ leaseTime: 20_000 }))
    const { reply: lease } = first
    expect(first.keys).toEqual({ n: hash({ [lease.owner]: 1 }, 20_000), ...tokenKey(1) })
    expect(lease.token).toBe(1)
    const nested = await act(() => lock.acquire({ within: lease, leaseTime: 20_000 }))
    expect(nested.keys).toMatchObject({ n: { value: { [lease.owner]: '2' } }, ...tokenKey(2) })
    expect(nested.reply.token).toBe(2)
    await nested.reply.release()
    const end = await act(() => lease.release())
    expect(end).toEqual({ reply: 'released', keys: tokenKey(2), messages: released })
    const next = await lock.acquire({ leaseTime: 20_000 })
    expect(next.token).toBe(3)
    const forced = await act(() => lock.forceRelease())
    expect(forced).toEqual({ reply: true, keys: tokenKey(3), messages: released })
    const last = await lock.acquire({ leaseTime: 20_000 })
    await fixture.raw.command('PEXPIRE', 'n', 1)
    await eventually(async () => !(await lock.isLocked()), 'the lease has expired')
    expect((await act(() => Promise.resolve())).keys).toEqual(tokenKey(4))
    expect([last.token, await lock.token()]).toEqual([4, 4])
  })

  test('runs one script each for acquire(), release() and token()', async () => {
    const lock = await ours()
    await (await lock.acquire()).release()
    await lock.token()
    const before = await scriptCalls()
    const lease = await lock.acquire()
    await lease.release()
    await lock.token()
    expect((await scriptCalls()) - before).toBe(3)
  })
})

describe('a fenced lock shared with Redisson', () => {
  test('issues increasing tokens to both clients from one counter', async () => {
    const lock = await ours()
    expect(await peer().acquireWithToken()).toEqual([-1, 1])
    expect(await lock.token()).toBe(1)
    expect(await lock.tryAcquire()).toBeNull()
    expect(await peer().token()).toBe(1)
    await peer().unlock('1')
    const lease = await lock.acquire({ leaseTime: 20_000 })
    expect([lease.token, await peer().token()]).toEqual([2, 2])
    const [ttl, none] = await peer().acquireWithToken()
    expect(none).toBe(-1)
    expect(ttl).toSatisfy((ms: number) => ms > 0 && ms <= 20_000)
    await lease.release()
    expect(await peer(B).acquireWithToken()).toEqual([-1, 3])
    expect(await peer(B).acquireWithToken()).toEqual([-1, 4])
    await peer(B).unlock('2')
    await peer(B).unlock('3')
    expect((await lock.acquire()).token).toBe(5)
  })

  test('keeps tokens rising by default, even after Redisson deletes the counter', async () => {
    const lock = (await openHoldfast(fixture)).fencedLock('n')
    const first = await lock.using(({ token }) => token)
    expect(await peer().acquireWithToken()).toEqual([-1, first + 1])
    await peer().delete()
    expect(await lock.using(({ token }) => token)).toBeGreaterThan(first + 1)
  })

  test('is busy while Redisson holds it without a TTL', async () => {
    const lock = await ours()
    await peer().acquireWithToken()
    await fixture.raw.command('PERSIST', 'n')
    expect(await lock.tryAcquire()).toBeNull()
    await expect(lock.acquire({ waitTime: 100 })).rejects.toMatchObject({
      code: 'HOLDFAST_WAIT_TIMEOUT',
      holder: A,
      holderTtl: -1,
    })
    expect(await lock.token()).toBe(1)
  })

  test('restarts tokens at 1 after Redisson deletes the lock', async () => {
    const lock = await ours()
    await (await lock.acquire()).release()
    await (await lock.acquire()).release()
    await peer().delete()
    expect(await lock.token()).toBe(0)
    expect((await lock.acquire()).token).toBe(1)
  })
})

async function scriptCalls(): Promise<number> {
  const info = String(await fixture.raw.command('INFO', 'commandstats'))
  const calls = [...info.matchAll(/^cmdstat_eval(?:sha)?:calls=(\d+)/gm)]
  return calls.reduce((sum, [, count]) => sum + Number(count), 0)
}
