/** The permit semaphore's Redis layout, and how it works with a simulated Redisson client. */
import { describe, expect, test } from 'vitest'
import { PeerPermits, permitId } from '../imitation/permit-semaphore.ts'
import { text, zset } from '../imitation/snapshot.ts'
import { NO_LEASE } from '../imitation/wire.ts'
import { eventually } from '../../support/eventually.ts'
import { openHoldfast, setUpLayoutFixture, redissonKeys } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = async <R>(action: () => Promise<R>) => {
  const step = await fixture.recorder.act(action)
  return { ...step, keys: redissonKeys(step.keys) }
}
const LONG_MS = 600_000

const CHANNEL = 'redisson_sc:{n}'
const PERMITS = '{n}:timeout'
const peer = () => new PeerPermits(fixture.raw, 'n')
const ours = async (permits?: number) => (await openHoldfast(fixture)).permitSemaphore('n', { permits })
const published = (payload: number) => [{ channel: CHANNEL, payload: String(payload) }]

/** Waits until at least `count` connections have subscribed to the semaphore's channel. */
const untilSubscribed = (count = 1) =>
  eventually(async () => {
    const reply = await fixture.raw.command('PUBSUB', 'NUMSUB', CHANNEL)
    return Array.isArray(reply) && Number(reply[1]) >= count
  }, 'the waiter has subscribed')

describe('the Redis layout of a permit semaphore', () => {
  test('is a counter plus a sorted set of 16-byte permit IDs scored by expiry time', async () => {
    const semaphore = await ours()
    expect(await act(() => semaphore.trySet(3))).toEqual({
      reply: true,
      keys: { n: text(3, 'none') },
      messages: published(3),
    })
    const before = Date.now()
    const { reply: lease, keys, messages } = await act(() => semaphore.acquire({ leaseTime: LONG_MS }))
    const after = Date.now()
    expect(messages).toEqual([])
    expect(Object.keys(keys).sort()).toEqual(['n', PERMITS].sort())
    expect(keys['n']).toEqual(text(2, 'none'))
    expect(await peer().ids()).toEqual(lease.ids)
    expect(
      await fixture.raw.command('EVAL', "return #redis.call('ZRANGE', KEYS[1], 0, 0)[1]", 1, PERMITS),
    ).toBe(16)
    const end = Number(Object.values(keys[PERMITS]?.value as Record<string, number>)[0])
    expect(end).toSatisfy((ms: number) => ms >= before + LONG_MS && ms <= after + LONG_MS)
    expect(await act(() => lease.release())).toMatchObject({
      reply: 'released',
      keys: { n: text(3, 'none') },
      messages: published(3),
    })
  })

  test('gets its counter from the `permits` option on the first acquire', async () => {
    const { keys } = await fixture.recorder.act(async () => (await ours(2)).acquire({ leaseTime: LONG_MS }))
    expect(Object.keys(keys)).toHaveLength(3)
    expect(keys).toMatchObject({ n: text(1, 'none'), 'holdfast_request:{n}:option': text(2, 'none') })
  })

  test("keeps a total from Redisson's setPermits() when the `permits` option changes", async () => {
    await (await ours(2)).using(() => undefined)
    await peer().set(7)
    const changed = await ours(3)
    await changed.using(() => undefined)
    expect(await changed.total()).toBe(7)
  })

  test("applies the counter's TTL to the set of permit IDs", async () => {
    await fixture.raw.command('SET', 'n', 2, 'PX', 50_000)
    await (await ours()).acquire({ leaseTime: 20_000 })
    const ttls = await Promise.all(['n', PERMITS].map((key) => fixture.raw.command('PTTL', key)))
    for (const ttl of ttls) expect(ttl).toSatisfy((ms: number) => ms > 0 && ms <= 50_000)
  })

  test('reflects set() and add() in the counts that Redisson reads', async () => {
    const semaphore = await ours()
    await semaphore.trySet(2)
    await semaphore.acquire({ leaseTime: LONG_MS })
    expect((await act(() => semaphore.set(5))).keys['n']).toEqual(text(4, 'none'))
    expect((await act(() => semaphore.add(-5))).keys['n']).toEqual(text(-1, 'none'))
    expect([await peer().available(), await peer().total(), await peer().acquired()]).toEqual([-1, 0, 1])
  })
})

describe('a permit semaphore with permits acquired by Redisson', () => {
  test('extends, inspects and releases binary permit IDs given in hexadecimal', async () => {
    const semaphore = await ours()
    const odd = ['00', '0d0a', 'ff', '7c7c'].map((end) => end.padStart(32, 'c328a0a1'))
    await semaphore.trySet(4)
    await peer().tryAcquire({ ids: odd, leaseMs: 60_000 })
    expect(await semaphore.acquired()).toBe(4)
    for (const id of odd) {
      expect(await semaphore.updateLeaseTime(id, LONG_MS)).toBe(true)
      expect(await semaphore.remainingTime(id)).toBeGreaterThan(LONG_MS / 2)
      await semaphore.release(id)
    }
    expect((await act(() => Promise.resolve())).keys).toEqual({ n: text(4, 'none') })
  })

  test('reclaims an expired permit during an acquire, and publishes how many permits were free before the grant', async () => {
    const semaphore = await ours()
    await semaphore.trySet(2)
    await peer().tryAcquire({ ids: [permitId(), permitId()], leaseMs: 1, now: Date.now() - 1_000 })
    const { reply, messages } = await act(() => semaphore.tryAcquire({ leaseTime: LONG_MS }))
    expect(reply?.ids).toHaveLength(1)
    expect(messages).toEqual(published(1))
    expect(await semaphore.available()).toBe(1)
  })

  test('publishes nothing if the count is still negative after reclaiming expired permits', async () => {
    const semaphore = await ours()
    await semaphore.trySet(1)
    await peer().tryAcquire({ leaseMs: 1, now: Date.now() - 1_000 })
    await fixture.raw.command('SET', 'n', -2)
    expect(await act(() => semaphore.tryAcquire())).toEqual({
      reply: null,
      keys: { n: text(-1, 'none') },
      messages: [],
    })
  })

  test('gives an expired permit to a waiter, even though no release message is published', async () => {
    const semaphore = await ours()
    await semaphore.trySet(1)
    await peer().tryAcquire({ leaseMs: 500 })
    expect((await semaphore.acquire({ leaseTime: LONG_MS, pollInterval: LONG_MS })).held).toBe(true)
  })

  test('never reclaims a permit that has no lease', async () => {
    const semaphore = await ours()
    await semaphore.trySet(1)
    const { ids } = await peer().tryAcquire()
    expect(await semaphore.tryAcquire({ waitTime: 50 })).toBeNull()
    expect(await semaphore.remainingTime(ids?.[0] ?? '')).toBe(Infinity)
    expect((await act(() => Promise.resolve())).keys).toMatchObject({
      n: text(0, 'none'),
      [PERMITS]: zset({ [ids?.[0] ?? '']: Number(NO_LEASE) }),
    })
  })

  test('rejects the release of an ID stored in the text format from before Redisson 3.17, and keeps the permit', async () => {
    const semaphore = await ours()
    await semaphore.trySet(1)
    await fixture.raw.command('ZADD', PERMITS, Date.now() + LONG_MS, '0123456789abcdef0123456789abcdef')
    await expect(semaphore.release('0123456789abcdef0123456789abcdef')).rejects.toMatchObject({
      code: 'HOLDFAST_NOT_HELD',
    })
    expect(await fixture.raw.command('ZCARD', PERMITS)).toBe(1)
  })
})

describe('the pub/sub channel of a permit semaphore', () => {
  test.each(['1', '0', '1000', '-2', '', 'no number'])(
    'still wakes a waiter on release after the unexpected message %j',
    async (payload) => {
      const semaphore = await ours()
      await semaphore.trySet(1)
      const { ids } = await peer().tryAcquire({ leaseMs: LONG_MS })
      const waiting = semaphore.acquire({ pollInterval: LONG_MS })
      await untilSubscribed()
      await fixture.raw.command('PUBLISH', CHANNEL, payload)
      expect(await peer().tryRelease(ids?.[0] ?? '')).toBe(true)
      expect((await waiting).held).toBe(true)
    },
  )

  test('never carries a negative count from Holdfast', async () => {
    const semaphore = await ours()
    const subscription = await fixture.raw.subscribe(CHANNEL)
    await semaphore.trySet(1)
    const lease = await semaphore.acquire({ leaseTime: LONG_MS })
    await semaphore.set(0)
    await semaphore.add(-3)
    await lease.release()
    await semaphore.add(1)
    for (const { payload } of await subscription.take()) expect(payload).toMatch(/^[0-9]+$/)
    subscription.close()
  })
})
