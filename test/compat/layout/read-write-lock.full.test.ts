/** The read/write lock's Redis layout, and how it works with a simulated Redisson client. */
import { describe, expect, test } from 'vitest'
import type { Lease } from '../../../src/index.ts'
import { PeerReadWriteLock } from '../imitation/read-write-lock.ts'
import { hash, text } from '../imitation/snapshot.ts'
import { eventually } from '../../support/eventually.ts'
import { A, B, openHoldfast, setUpLayoutFixture } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)
const LONG_MS = 600_000

const CHANNEL = 'redisson_rwlock:{n}'
const peer = (owner: string) => new PeerReadWriteLock(fixture.raw, 'n', owner)
const ours = async (name = 'n') => (await openHoldfast(fixture)).readWriteLock(name)
const holdOf = (owner: string, i = 1) => `{n}:${owner}:rwlock_timeout:${i}`
const published = (...payloads: readonly ('0' | '1')[]) =>
  payloads.map((payload) => ({ channel: CHANNEL, payload }))

const untilSubscribed = () =>
  eventually(async () => {
    const reply = await fixture.raw.command('PUBSUB', 'NUMSUB', CHANNEL)
    return Array.isArray(reply) && Number(reply[1]) >= 1
  }, 'the waiter has subscribed')

describe('the Redis layout of a read/write lock', () => {
  test('a write lock stores the mode and the owner, and its final release publishes the messages 1 and 0', async () => {
    const { write } = await ours()
    const { reply: lease, keys } = await act(() => write.acquire({ leaseTime: 20_000 }))
    expect(keys).toEqual({ n: hash({ mode: 'write', [`${lease.owner}:write`]: 1 }, 20_000) })
    const nested = await act(() => write.acquire({ within: lease, leaseTime: 20_000 }))
    expect(nested.keys).toMatchObject({ n: { value: { [`${lease.owner}:write`]: '2' } } })
    expect(await act(() => nested.reply.release())).toMatchObject({ reply: 'still-held', messages: [] })
    expect(await act(() => lease.release())).toEqual({
      reply: 'released',
      keys: {},
      messages: published('1', '0'),
    })
  })

  test("a read lock stores the mode, the owner and a key that tracks the reader's expiry, and its release publishes the message 0", async () => {
    const { read } = await ours()
    const { reply: lease, keys } = await act(() => read.acquire({ leaseTime: 20_000 }))
    expect(keys).toEqual({
      n: hash({ mode: 'read', [lease.owner]: 1 }, 20_000),
      [holdOf(lease.owner)]: text(1, 20_000),
    })
    expect(await act(() => lease.release())).toEqual({
      reply: 'released',
      keys: {},
      messages: published('0'),
    })
  })

  test.each(['{a}b', 'a{b}c{d}', 'with:colons', 'näme ☃'])(
    "uses Redisson's names for the per-hold expiry key and the channel of the lock %s",
    async (name) => {
      const { read } = await ours(name)
      const { reply: lease, keys } = await act(() => read.acquire({ leaseTime: 20_000 }))
      const view = new PeerReadWriteLock(fixture.raw, name, lease.owner)
      expect(Object.keys(keys).sort()).toEqual([name, view.holdKey(1)].sort())
      expect((await act(() => lease.release())).messages).toEqual([{ channel: view.channel, payload: '0' }])
    },
  )

  test('the TTL follows the longest remaining read lease as readers release', async () => {
    const { read } = await ours()
    const short = await read.acquire({ leaseTime: 20_000 })
    await peer(A).read(60_000)
    const long = await read.acquire({ leaseTime: 40_000 })
    expect((await act(() => short.release())).keys).toMatchObject({
      n: { value: { mode: 'read', [A]: '1', [long.owner]: '1' } },
      [holdOf(A)]: { type: 'string' },
      [holdOf(long.owner)]: { type: 'string' },
    })
    expect(Number(await fixture.raw.command('PTTL', 'n'))).toBeGreaterThan(40_000)
    expect(await peer(A).unlockRead('1')).toBe(0)
    expect(Number(await fixture.raw.command('PTTL', 'n'))).toBeLessThanOrEqual(40_000)
    expect(await act(() => long.release())).toMatchObject({
      reply: 'released',
      keys: {},
      messages: published('0'),
    })
  })

  test('a downgrade from a write lock to a read lock stores the mode `read` and publishes the messages 1 and 0', async () => {
    const lock = await ours()
    const writing = await lock.write.acquire({ leaseTime: LONG_MS })
    const reading = await writing.run(() => lock.read.acquire({ leaseTime: LONG_MS }))
    const down = await act(() => writing.release())
    expect(down).toMatchObject({ reply: 'released', messages: published('1', '0') })
    expect(down.keys['n']).toMatchObject({ value: { mode: 'read', [reading.owner]: '1' } })
    expect(await peer(A).write()).toBeGreaterThan(0)
    expect(await peer(A).read()).toBeUndefined()
    await reading.release()
    expect(await peer(A).unlockRead('1')).toBe(1)
  })
})

describe('a read/write lock shared with Redisson', () => {
  test("makes a Holdfast writer block Redisson's readers and writers, and vice versa", async () => {
    const lock = await ours()
    await peer(A).write(LONG_MS)
    expect([await lock.read.tryAcquire(), await lock.write.tryAcquire()]).toEqual([null, null])
    await peer(A).unlockWrite('1')
    const lease = await lock.write.acquire({ leaseTime: LONG_MS })
    expect([typeof (await peer(A).read()), typeof (await peer(A).write())]).toEqual(['number', 'number'])
    expect((await act(() => peer(A).unlockWrite('2'))).messages).toEqual([])
    expect(lease.held && (await lock.write.isHeldBy(lease.owner))).toBe(true)
  })

  test('grants all waiting Holdfast readers when the Redisson writer unlocks', async () => {
    const lock = await ours()
    await peer(A).write(LONG_MS)
    const waiting = [1, 2, 3].map(() => lock.read.acquire({ leaseTime: LONG_MS, pollInterval: LONG_MS }))
    await untilSubscribed()
    await peer(A).unlockWrite('1')
    expect((await Promise.all(waiting)).map(({ held }) => held)).toEqual([true, true, true])
  })

  test('grants a waiting Holdfast writer when the last Redisson reader unlocks', async () => {
    const { write } = await ours()
    await peer(A).read(LONG_MS)
    await peer(B).read(LONG_MS)
    const waiting: Lease[] = []
    const writing = write.acquire({ pollInterval: LONG_MS }).then((lease) => waiting.push(lease))
    await untilSubscribed()
    await peer(A).unlockRead('1')
    expect(waiting).toEqual([])
    await peer(B).unlockRead('2')
    await writing
  })

  test('removes an expired Redisson reader when the last live reader releases', async () => {
    const { read, write } = await ours()
    await peer(A).read(300)
    const lease = await read.acquire({ leaseTime: LONG_MS })
    await eventually(
      async () => (await fixture.raw.command('EXISTS', holdOf(A))) === 0,
      'the Redisson hold has expired',
    )
    expect(await write.tryAcquire()).toBeNull()
    expect(await act(() => lease.release())).toMatchObject({
      reply: 'released',
      keys: {},
      messages: published('0'),
    })
  })

  test("renews the expiry keys of Holdfast's readers and leaves those of Redisson's readers unchanged", async () => {
    const lock = (await openHoldfast(fixture, { lockWatchdogTimeout: 1_800 })).readWriteLock('n')
    const lease = await lock.read.acquire()
    await act(() => peer(A).read(60_000))
    const before = await fixture.raw.command('PEXPIRETIME', holdOf(A))
    let [raised, last] = [0, 1_800]
    await eventually(async () => {
      const ttl = Number(await fixture.raw.command('PTTL', holdOf(lease.owner)))
      expect(ttl).toBeGreaterThan(0)
      if (ttl > last) raised += 1
      last = ttl
      return raised === 3
    }, 'the third renewal')
    expect(await fixture.raw.command('PEXPIRETIME', holdOf(A))).toBe(before)
    expect(Number(await fixture.raw.command('PTTL', 'n'))).toBeGreaterThan(10_000)
  })

  test("restores the TTL of a long Holdfast lease after Redisson's renewal has shortened it", async () => {
    const lock = (await openHoldfast(fixture, { lockWatchdogTimeout: 1_800 })).readWriteLock('n')
    const lease = await lock.read.acquire({ leaseTime: LONG_MS })
    await peer(A).read(1_800)
    expect(await peer(A).renewRead(1_800)).toBe(true)
    await eventually(
      async () => (await fixture.raw.command('EXISTS', holdOf(A))) === 0,
      'the Redisson hold has expired',
    )
    await eventually(
      async () => Number(await fixture.raw.command('PTTL', 'n')) > 10_000,
      'the TTL is restored',
    )
    expect(lease.held).toBe(true)
    expect(await peer(B).write()).toBeGreaterThan(0)
    expect(await lease.release()).toBe('released')
  })

  test("reports read and write leases as stolen after Redisson's forceUnlock()", async () => {
    const lock = (await openHoldfast(fixture, { lockWatchdogTimeout: 3_000 })).readWriteLock('n')
    const writing = await lock.write.acquire()
    expect(await peer(A).forceUnlock('write')).toBe(true)
    await eventually(() => writing.signal.aborted, 'the write lease has aborted')
    const reading = await lock.read.acquire()
    expect(await peer(A).forceUnlock('read')).toBe(true)
    await eventually(() => reading.signal.aborted, 'the read lease has aborted')
    expect([await writing.release(), await reading.release()]).toEqual(['stolen', 'stolen'])
  })
})
