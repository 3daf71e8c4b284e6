/** The count-down latch's Redis layout, and how it works with a simulated Redisson client. */
import { describe, expect, test } from 'vitest'
import { PeerLatch } from '../imitation/count-down-latch.ts'
import { text } from '../imitation/snapshot.ts'
import { eventually } from '../../support/eventually.ts'
import { openHoldfast, setUpLayoutFixture, collectEvents, redissonKeys } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = async <R>(action: () => Promise<R>) => {
  const step = await fixture.recorder.act(action)
  return { ...step, keys: redissonKeys(step.keys) }
}
const LONG_MS = 600_000

const channelOf = (name: string) => `redisson_countdownlatch__channel__{${name}}`
const peer = (name = 'n') => new PeerLatch(fixture.raw, name)
const ours = async (name = 'n') => (await openHoldfast(fixture)).countDownLatch(name)
const published = (payload: number, name = 'n') => [{ channel: channelOf(name), payload: String(payload) }]

const untilSubscribed = (name = 'n') =>
  eventually(async () => {
    const reply = await fixture.raw.command('PUBSUB', 'NUMSUB', channelOf(name))
    return Array.isArray(reply) && Number(reply[1]) >= 1
  }, 'the waiter has subscribed')

describe('the Redis layout of a count-down latch', () => {
  test('publishes 1 when the count is stored, and 0 when the count reaches zero and its key is deleted', async () => {
    const latch = await ours()
    expect(await act(() => latch.countDown())).toEqual({ reply: 0, keys: {}, messages: [] })
    expect(await act(() => latch.trySetCount(2))).toEqual({
      reply: true,
      keys: { n: text(2, 'none') },
      messages: published(1),
    })
    expect(await act(() => latch.trySetCount(9))).toMatchObject({ reply: false, messages: [] })
    expect(await act(() => latch.countDown())).toEqual({
      reply: 1,
      keys: { n: text(1, 'none') },
      messages: [],
    })
    expect(await act(() => latch.countDown())).toEqual({ reply: 0, keys: {}, messages: published(0) })
  })

  test('leaves no key for a count of zero, so Redisson can set the next count', async () => {
    const latch = await ours()
    expect(await act(() => latch.trySetCount(0))).toEqual({ reply: true, keys: {}, messages: [] })
    await latch.wait()
    expect(await act(() => latch.countDown())).toEqual({ reply: 0, keys: {}, messages: [] })
    expect(await latch.trySetCount(0)).toBe(true)
    expect(await peer().trySetCount(2)).toBe(true)
    expect(await latch.trySetCount(0)).toBe(false)
  })

  test('treats a zero stored by Redisson as open: countDown() publishes nothing and trySetCount() succeeds', async () => {
    const latch = await ours()
    await peer().trySetCount(0)
    await latch.wait()
    expect(await act(() => latch.countDown())).toEqual({ reply: 0, keys: {}, messages: [] })
    await peer().trySetCount(0)
    expect(await act(() => latch.trySetCount(2))).toEqual({
      reply: true,
      keys: { n: text(2, 'none') },
      messages: published(1),
    })
  })

  test('publishes 0 on delete(), which opens the latch for Redisson waiters', async () => {
    const latch = await ours()
    await latch.trySetCount(3)
    expect(await act(() => latch.delete())).toEqual({ reply: true, keys: {}, messages: published(0) })
    expect(await act(() => latch.delete())).toEqual({ reply: false, keys: {}, messages: [] })
  })

  test.each(['{a}b', 'a{b}c{d}', 'zwei Wörter:%d*'])(
    'wraps the latch name %j in braces in the channel name, whether or not it already has braces',
    async (name) => {
      const latch = await ours(name)
      expect((await act(() => latch.trySetCount(1))).messages).toEqual(published(1, name))
      const waiting = latch.wait({ pollInterval: LONG_MS })
      await untilSubscribed(name)
      await peer(name).countDown()
      await waiting
    },
  )
})

describe('a count-down latch shared with Redisson', () => {
  test("wakes a waiter on Redisson's final count-down", async () => {
    const latch = await ours()
    await peer().trySetCount(2)
    const woken = collectEvents('holdfast:wakeup', 'n')
    const waiting = latch.wait({ pollInterval: LONG_MS })
    await untilSubscribed()
    await eventually(
      () => woken.some(({ cause }) => cause === 'resync'),
      'the waiter has polled after subscribing',
    )
    await peer().countDown()
    expect(await latch.getCount()).toBe(1)
    await peer().countDown()
    await waiting
    expect(woken.at(-1)?.cause).toBe('message')
  })

  test('wakes a waiter when Redisson deletes the latch', async () => {
    const latch = await ours()
    await latch.trySetCount(2)
    const waiting = latch.wait({ pollInterval: LONG_MS })
    await untilSubscribed()
    expect(await peer().delete()).toBe(true)
    await waiting
  })

  test('lets Redisson read the count that Holdfast set, and publishes the message 0 when the count reaches zero', async () => {
    const latch = await ours()
    await latch.trySetCount(2)
    expect(await peer().trySetCount(5)).toBe(false)
    expect(await peer().count()).toBe(2)
    await peer().countDown()
    expect(await act(() => latch.countDown())).toMatchObject({ reply: 0, messages: published(0) })
    expect(await peer().count()).toBe(0)
  })

  test('is open if Redisson has stored a negative count', async () => {
    const latch = await ours()
    await peer().trySetCount(-2)
    expect(await latch.getCount()).toBe(0)
    await latch.wait()
    expect(await act(() => latch.countDown())).toEqual({ reply: 0, keys: {}, messages: [] })
  })

  test.each(['1', '0', '7', '-2', '', 'no number'])(
    'stays closed after receiving the message %j if the count is still positive',
    async (payload) => {
      const latch = await ours()
      await peer().trySetCount(1)
      const woken = collectEvents('holdfast:wakeup', 'n')
      const waiting = latch.wait({ pollInterval: LONG_MS })
      let open = false
      void waiting.then(() => (open = true))
      await untilSubscribed()
      await eventually(
        () => woken.some(({ cause }) => cause === 'resync'),
        'the waiter has polled after subscribing',
      )
      await fixture.raw.command('PUBLISH', channelOf('n'), payload)
      await eventually(
        () => woken.some(({ cause }) => cause === 'message'),
        'the message has woken the waiter',
      )
      expect(await latch.getCount()).toBe(1)
      expect(open).toBe(false)
      await peer().countDown()
      await waiting
    },
  )
})
