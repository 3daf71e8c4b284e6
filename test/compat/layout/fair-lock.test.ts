/** The fair lock's Redis layout, and how it works with a simulated Redisson client. */
import { describe, expect, test } from 'vitest'
import { PeerFairLock } from '../imitation/fair-lock.ts'
import { hash } from '../imitation/snapshot.ts'
import { eventually } from '../../support/eventually.ts'
import { A, B, C, openHoldfast, setUpLayoutFixture } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)
const LONG_MS = 600_000

const [QUEUE, DEADLINES] = ['redisson_lock_queue:{n}', 'redisson_lock_timeout:{n}']
const peer = (owner: string) => new PeerFairLock(fixture.raw, 'n', { owner })
const ours = async () => (await openHoldfast(fixture)).fairLock('n')

/** Waits until the queue has `count` entries. */
const queued = (count: number) =>
  eventually(async () => (await peer(A).queue()).length === count, `${count} in the queue`)

describe('the Redis layout of a fair lock', () => {
  test('consists only of the lock hash while there are no waiters, and has no key after the release', async () => {
    const lock = await ours()
    const { reply: lease, keys } = await act(() => lock.acquire({ leaseTime: 20_000 }))
    expect(keys).toEqual({ n: hash({ [lease.owner]: 1 }, 20_000) })
    const nested = await act(() => lock.acquire({ within: lease, leaseTime: 20_000 }))
    expect(nested.keys).toMatchObject({ n: { value: { [lease.owner]: '2' } } })
    expect(await act(() => nested.reply.release())).toMatchObject({ reply: 'still-held', messages: [] })
    // A plain lock with this name uses the same key, so its waiters are notified too.
    const messages = [{ channel: 'redisson_lock__channel:{n}', payload: '0' }]
    expect(await act(() => lease.release())).toEqual({ reply: 'released', keys: {}, messages })
  })

  test.each([
    { waitTime: undefined, wait: 300_000 },
    { waitTime: 50_000, wait: 50_000 },
  ])(
    "sets a waiter's deadline to the current time plus the wait time plus the holder's remaining lease (waitTime $waitTime)",
    async ({ waitTime, wait }) => {
      const before = Date.now()
      await peer(A).tryWaiting({ leaseMs: 60_000 })
      const waiting = (await ours()).acquire({ waitTime, leaseTime: 20_000 })
      await queued(1)
      const [owner = ''] = await peer(A).queue()
      // The waiter's next attempt may correct the deadline between these two reads.
      const deadline = await peer(A).deadlineOf(owner)
      const { keys } = await act(() => Promise.resolve())
      const after = Date.now()
      const expected: unknown = expect.toSatisfy(
        (ms: number) =>
          ms >= before + wait + 60_000 - (after - before) - 1_000 && ms <= after + wait + 60_000,
      )
      expect(deadline).toEqual(expected)
      expect(keys).toMatchObject({
        [QUEUE]: { type: 'list', value: [owner], ttl: expect.any(Number) as number },
        [DEADLINES]: { value: { [owner]: expected } },
      })
      const freed = await act(() => peer(A).unlock('1'))
      expect(freed.messages).toContainEqual({ channel: `redisson_lock__channel:{n}:${owner}`, payload: '0' })
      const lease = await waiting
      expect(lease.owner).toBe(owner)
      expect((await act(() => lease.release())).keys).toEqual({})
    },
  )

  test('queues a Holdfast waiter behind a Redisson waiter, and brings its queue deadline forward once the Redisson waiter has acquired the lock', async () => {
    const holder = await (await ours()).acquire({ leaseTime: LONG_MS })
    await peer(A).tryWaiting({ waitMs: 100_000 })
    const waiting = (await ours()).acquire()
    await queued(2)
    const [, owner = ''] = await peer(A).queue()
    const [first, second] = [Number(await peer(A).deadlineOf()), Number(await peer(A).deadlineOf(owner))]
    expect(second).toSatisfy((ms: number) => ms >= first + 299_000 && ms <= first + 301_000)
    await holder.release()
    expect(await peer(A).tryWaiting({ waitMs: 100_000 })).toBeUndefined()
    // The deadline moves by the Redisson waiter's wait time.
    expect(await peer(A).deadlineOf(owner)).toBe(second - 100_000)
    await peer(A).unlock('1')
    await (await waiting).release()
  })
})

describe('a fair lock with Redisson waiters', () => {
  test('notifies only the first waiter on release, and leaves that waiter queued', async () => {
    const lease = await (await ours()).acquire({ leaseTime: LONG_MS })
    await peer(A).tryWaiting()
    await peer(B).tryWaiting()
    const { messages } = await act(() => lease.release())
    expect(messages).toEqual([{ channel: `redisson_lock__channel:{n}:${A}`, payload: '0' }])
    expect(await peer(A).queue()).toEqual([A, B])
  })

  test('notifies the first waiter on forceRelease()', async () => {
    const lock = await ours()
    await peer(C).tryWaiting({ leaseMs: LONG_MS })
    await peer(A).tryWaiting()
    const { reply, messages } = await act(() => lock.forceRelease())
    expect(reply).toBe(true)
    expect(messages).toEqual([{ channel: `redisson_lock__channel:{n}:${A}`, payload: '0' }])
  })

  test('removes an aborted Holdfast waiter from the queue, and subtracts its wait time from the deadlines of later waiters', async () => {
    await peer(C).tryWaiting({ leaseMs: LONG_MS })
    // The first waiter's deadline is also corrected for the delay of its request, so ours is the second.
    await peer(B).tryWaiting()
    const abort = new AbortController()
    const waiting = (await ours()).acquire({ signal: abort.signal, waitTime: 100_000 })
    await queued(2)
    await peer(A).tryWaiting()
    const before = Number(await peer(A).deadlineOf())
    abort.abort(new Error('enough'))
    await expect(waiting).rejects.toThrow('enough')
    await queued(2)
    expect(await peer(A).queue()).toEqual([B, A])
    expect(await peer(A).deadlineOf()).toBe(before - 100_000)
  })
})

describe('a fair lock queue left behind by Redisson', () => {
  test('makes Holdfast wait, without busy polling, until the queue entry of an unresponsive first waiter expires', async () => {
    await seed([A], { [A]: Date.now() + 60_000 })
    const lock = await ours()
    expect(await lock.tryAcquire()).toBeNull()
    const before = await scriptCalls()
    expect(await lock.tryAcquire({ waitTime: 1_000 })).toBeNull()
    // Redisson's own waiter would send thousands of requests here.
    expect((await scriptCalls()) - before).toBeLessThan(60)
    expect(await peer(A).queue()).toEqual([A])
  })

  test('lets the next waiter acquire once the deadline of an unresponsive first waiter passes', async () => {
    await seed([A], { [A]: Date.now() + 500 })
    const lease = await (await ours()).acquire({ leaseTime: 20_000 })
    expect((await act(() => Promise.resolve())).keys).toMatchObject({ n: { value: { [lease.owner]: '1' } } })
    expect(await peer(A).queue()).toEqual([])
  })

  test('has its expired waiters removed by the first attempt to acquire the lock', async () => {
    await seed([A, B], { [A]: Date.now() - 1, [B]: Date.now() - 1 })
    const { reply, keys } = await act(async () => (await ours()).tryAcquire({ leaseTime: 20_000 }))
    expect(Object.keys(keys)).toEqual(['n'])
    expect(reply?.held).toBe(true)
  })

  test.each([
    { what: 'a first waiter without a deadline', queue: [A], deadlines: {} },
    { what: 'deadlines without a queue', queue: [], deadlines: { [A]: Date.now() + 60_000 } },
    { what: 'an owner that is queued twice', queue: [A, A], deadlines: { [A]: Date.now() - 1 } },
  ])('does not block the lock forever if the queue has $what', async ({ queue, deadlines }) => {
    await seed(queue, deadlines)
    const lease = await (await ours()).acquire({ leaseTime: LONG_MS, pollInterval: 100 })
    expect(await lease.release()).toBe('released')
    expect(await peer(B).tryWaiting()).toBeUndefined()
  })
})

async function seed(queue: readonly string[], deadlines: Readonly<Record<string, number>>): Promise<void> {
  if (queue.length > 0) await fixture.raw.command('RPUSH', QUEUE, ...queue)
  for (const [owner, ms] of Object.entries(deadlines)) await fixture.raw.command('ZADD', DEADLINES, ms, owner)
}

async function scriptCalls(): Promise<number> {
  const info = String(await fixture.raw.command('INFO', 'commandstats'))
  const calls = [...info.matchAll(/^cmdstat_eval(?:sha)?:calls=(\d+)/gm)]
  return calls.reduce((sum, [, count]) => sum + Number(count), 0)
}
