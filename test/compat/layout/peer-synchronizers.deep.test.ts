/** The simulated Redisson semaphores and latch write exactly Redisson's keys and messages. */
import { describe, expect, test } from 'vitest'
import { PeerLatch } from '../imitation/count-down-latch.ts'
import { PeerPermits } from '../imitation/permit-semaphore.ts'
import { PeerSemaphore } from '../imitation/semaphore.ts'
import { text, zset } from '../imitation/snapshot.ts'
import { NO_LEASE } from '../imitation/wire.ts'
import { setUpLayoutFixture } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)

const published = (channel: string, payload: number) => [{ channel, payload: String(payload) }]

describe('the simulated Redisson semaphore', () => {
  const CHANNEL = 'redisson_sc:{n}'

  test('sets the count only once, and publishes the new count on set(), release() and add()', async () => {
    const semaphore = new PeerSemaphore(fixture.raw, 'n')
    expect(await semaphore.tryAcquire()).toBe(false)
    expect(await act(() => semaphore.trySet(3))).toEqual({
      reply: true,
      keys: { n: text(3, 'none') },
      messages: published(CHANNEL, 3),
    })
    expect(await act(() => semaphore.trySet(5))).toMatchObject({ reply: false, messages: [] })
    expect(await act(() => semaphore.tryAcquire(2))).toEqual({
      reply: true,
      keys: { n: text(1, 'none') },
      messages: [],
    })
    expect(await semaphore.tryAcquire(2)).toBe(false)
    expect(await act(() => semaphore.release(2))).toMatchObject({ messages: published(CHANNEL, 3) })
    expect(await act(() => semaphore.add(-4))).toMatchObject({
      keys: { n: text(-1, 'none') },
      messages: published(CHANNEL, -1),
    })
    expect(await semaphore.drain()).toBe(-1)
    expect(await semaphore.available()).toBe(0)
  })

  test('drops the TTL on drain(), and creates a missing counter on release() but not on releaseIfExists()', async () => {
    const semaphore = new PeerSemaphore(fixture.raw, 'n')
    expect(await act(() => semaphore.releaseIfExists())).toEqual({ reply: false, keys: {}, messages: [] })
    expect((await act(() => semaphore.trySet(2, 20_000))).keys).toEqual({ n: text(2, 20_000) })
    expect(await act(() => semaphore.drain())).toEqual({
      reply: 2,
      keys: { n: text(0, 'none') },
      messages: [],
    })
    expect(await act(() => semaphore.delete())).toEqual({ reply: true, keys: {}, messages: [] })
    expect(await act(() => semaphore.release())).toEqual({
      reply: undefined,
      keys: { n: text(1, 'none') },
      messages: published(CHANNEL, 1),
    } as never)
  })
})

describe('the simulated Redisson permit semaphore', () => {
  const CHANNEL = 'redisson_sc:{n}'
  const ODD = ['00', '0d0a', 'ff'].map((bytes) => bytes.padStart(32, '20ff00'))

  test("stores each permit's expiry as its score and reclaims expired permits", async () => {
    const permits = new PeerPermits(fixture.raw, 'n')
    const [first = '', second = '', third = ''] = ODD
    expect(await permits.tryAcquire({ now: 0, ids: [first] })).toEqual({
      ids: undefined,
      nextExpiry: undefined,
    })
    expect((await act(() => permits.trySet(2))).messages).toEqual(published(CHANNEL, 2))
    await permits.tryAcquire({ now: 0, ids: [first] })
    const step = await act(() => permits.tryAcquire({ now: 0, leaseMs: 6_000, ids: [second] }))
    expect(step).toEqual({
      reply: { ids: [second] },
      keys: { n: text(0, 'none'), '{n}:timeout': zset({ [first]: Number(NO_LEASE), [second]: 6_000 }) },
      messages: [],
    })
    expect(await permits.tryAcquire({ now: 0, ids: [third] })).toEqual({ ids: undefined, nextExpiry: 6_000 })
    expect(await permits.leaseOf(first, 100)).toBe(-1)
    expect(await permits.leaseOf(second, 100)).toBe(5_900)
    const recycled = await act(() => permits.tryAcquire({ now: 6_000, ids: [third] }))
    expect(recycled).toMatchObject({ reply: { ids: [third] }, messages: published(CHANNEL, 1) })
    expect(new Set(await permits.ids())).toEqual(new Set([first, third]))
  })

  test('releases a single permit by ID, and several only if all are held', async () => {
    const permits = new PeerPermits(fixture.raw, 'n')
    await permits.trySet(3)
    await permits.tryAcquire({ now: 0, leaseMs: 5_000, ids: ODD })
    const [first = '', second = '', third = ''] = ODD
    expect(await act(() => permits.tryRelease(first, 0))).toMatchObject({
      reply: true,
      messages: published(CHANNEL, 1),
    })
    expect(await act(() => permits.tryRelease(first, 0))).toMatchObject({ reply: false, messages: [] })
    expect(await permits.tryReleaseAll([first, second], 0)).toBe(0)
    expect(await permits.acquired(0)).toBe(2)
    expect(await act(() => permits.tryReleaseAll([second, third], 0))).toMatchObject({
      reply: 2,
      keys: { n: text(3, 'none') },
      messages: published(CHANNEL, 2),
    })
  })

  test('returns false when an expired permit is released, but makes that permit available again', async () => {
    const permits = new PeerPermits(fixture.raw, 'n')
    await permits.trySet(1)
    const [id = ''] = ODD
    await permits.tryAcquire({ now: 0, leaseMs: 100, ids: [id] })
    expect(await permits.updateLease(id, 200, 50)).toBe(true)
    expect(await act(() => permits.tryRelease(id, 250))).toMatchObject({
      reply: false,
      keys: { n: text(1, 'none') },
      messages: published(CHANNEL, 1),
    })
    expect(await permits.updateLease(id, 200, 300)).toBe(false)
  })

  test('adjusts the counter for outstanding permits on set() and add()', async () => {
    const permits = new PeerPermits(fixture.raw, 'n')
    expect((await act(() => permits.set(2))).messages).toEqual(published(CHANNEL, 2))
    await permits.tryAcquire({ now: 0, ids: [ODD[0] ?? ''] })
    expect(await act(() => permits.set(5))).toMatchObject({
      keys: { n: text(4, 'none') },
      messages: published(CHANNEL, 5),
    })
    expect((await act(() => permits.set(5))).messages).toEqual([])
    expect(await act(() => permits.set(0))).toMatchObject({ keys: { n: text(-1, 'none') } })
    expect(await act(() => permits.add(3))).toMatchObject({
      keys: { n: text(2, 'none') },
      messages: published(CHANNEL, 3),
    })
    expect(await act(() => permits.add(-1))).toMatchObject({ keys: { n: text(1, 'none') }, messages: [] })
    expect([await permits.available(0), await permits.total(0)]).toEqual([1, 2])
  })
})

describe('the simulated Redisson count-down latch', () => {
  const CHANNEL = 'redisson_countdownlatch__channel__{n}'

  test('sets the count only once, publishes 1 when the count is set, and publishes 0 when it reaches zero', async () => {
    const latch = new PeerLatch(fixture.raw, 'n')
    expect(await act(() => latch.countDown())).toEqual({ reply: undefined, keys: {}, messages: [] } as never)
    expect(await act(() => latch.trySetCount(2))).toEqual({
      reply: true,
      keys: { n: text(2, 'none') },
      messages: published(CHANNEL, 1),
    })
    expect(await act(() => latch.trySetCount(3))).toMatchObject({ reply: false, messages: [] })
    expect(await act(() => latch.countDown())).toMatchObject({ keys: { n: text(1, 'none') }, messages: [] })
    expect(await act(() => latch.countDown())).toMatchObject({ keys: {}, messages: published(CHANNEL, 0) })
    expect(await latch.count()).toBe(0)
  })

  test('publishes the message 1 when it is deleted, and keeps a stored count of 0 until the next count-down', async () => {
    const latch = new PeerLatch(fixture.raw, 'n')
    await latch.trySetCount(2)
    expect(await act(() => latch.delete())).toEqual({
      reply: true,
      keys: {},
      messages: published(CHANNEL, 1),
    })
    expect(await act(() => latch.delete())).toEqual({ reply: false, keys: {}, messages: [] })
    expect((await act(() => latch.trySetCount(0))).keys).toEqual({ n: text(0, 'none') })
    expect(await act(() => latch.countDown())).toMatchObject({ keys: {}, messages: [] })
  })

  test('wraps the name in braces in the channel name, even if it already has braces', () => {
    expect(new PeerLatch(fixture.raw, '{a}b').channel).toBe('redisson_countdownlatch__channel__{{a}b}')
  })
})
