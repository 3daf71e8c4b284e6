/** The simulated Redisson locks write exactly Redisson's keys and messages. */
import { describe, expect, test } from 'vitest'
import { PeerFairLock } from '../imitation/fair-lock.ts'
import { PeerFencedLock, PeerNonReentrantLock, PeerSpinLock } from '../imitation/lock.ts'
import { PeerReadWriteLock } from '../imitation/read-write-lock.ts'
import { hash, list, text, zset } from '../imitation/snapshot.ts'
import { A, B, C, setUpLayoutFixture } from './fixture.ts'
import { remainderOf } from '../../support/ttl.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)

const RW_CHANNEL = 'redisson_rwlock:{n}'

describe('the simulated Redisson client', () => {
  test("rejects re-entry into a non-reentrant lock, and answers another owner's attempt with the lock's remaining TTL", async () => {
    const [mine, theirs] = [A, B].map((owner) => new PeerNonReentrantLock(fixture.raw, 'n', owner))
    expect((await act(async () => mine?.tryAcquire(20_000))).reply).toBeUndefined()
    await expect(mine?.tryAcquire(20_000)).rejects.toThrow(/NON_REENTRANT_REACQUIRE/)
    expect(await theirs?.tryAcquire()).toBeGreaterThan(0)
    expect((await act(async () => undefined)).keys).toEqual({ n: hash({ [A]: 1 }, 20_000) })
  })

  test('publishes nothing when it unlocks a spin lock', async () => {
    const spin = new PeerSpinLock(fixture.raw, 'n', A)
    await spin.tryAcquire()
    expect(await act(() => spin.unlock('1'))).toEqual({ reply: 1, keys: {}, messages: [] })
    await spin.tryAcquire()
    expect(await act(() => spin.forceUnlock())).toEqual({ reply: true, keys: {}, messages: [] })
  })

  test('keeps incrementing fencing tokens after expiry, and restarts at 1 after delete', async () => {
    const fenced = new PeerFencedLock(fixture.raw, 'n', A)
    const token = 'redisson_lock_token:{n}'
    expect(await act(() => fenced.acquireWithToken(20_000))).toEqual({
      reply: [-1, 1],
      keys: { n: hash({ [A]: 1 }, 20_000), [token]: text(1, 'none') },
      messages: [],
    })
    expect(await fenced.acquireWithToken(20_000)).toEqual([-1, 2])
    const [ttl, none] = await new PeerFencedLock(fixture.raw, 'n', B).acquireWithToken()
    expect(ttl).toBeGreaterThan(0)
    expect(none).toBe(-1)
    await fixture.raw.command('DEL', 'n')
    expect(await fenced.acquireWithToken()).toEqual([-1, 3])
    await fenced.unlock('1')
    expect(await fenced.token()).toBe(3)
    await fenced.delete()
    expect(await fenced.acquireWithToken()).toEqual([-1, 1])
  })
})

describe('the simulated Redisson fair lock', () => {
  const NOW = 1_000_000
  const fair = (owner: string) => new PeerFairLock(fixture.raw, 'n', { owner })
  const [QUEUE, DEADLINES] = ['redisson_lock_queue:{n}', 'redisson_lock_timeout:{n}']

  /** Resets the TTL, because the server's clock keeps running while the client's is frozen. */
  const freeze = () => fixture.raw.command('PEXPIRE', 'n', 30_000)

  test("bases each waiter's deadline on the previous waiter's deadline, and grants a free lock only to the first waiter", async () => {
    expect(await fair(A).tryWaiting({ now: NOW })).toBeUndefined()
    const frozenAtMs = Date.now()
    await freeze()
    const first = Number(await fair(B).tryWaiting({ now: NOW + 10 }))
    expect(first).toEqual(remainderOf(30_000, frozenAtMs))
    const deadline = Number(await fair(B).deadlineOf())
    expect(deadline).toBe(NOW + 10 + 300_000 + first)
    expect(await fair(C).tryWaiting({ now: NOW + 20 })).toBe(deadline - NOW - 20)
    expect(await fair(C).deadlineOf()).toBe(deadline + 300_000)
    expect(await fair(B).tryOnce({ now: NOW + 40 })).toBe(1)
    const { keys } = await act(() => fixture.raw.command('DEL', 'n'))
    expect(keys).toEqual({
      [QUEUE]: list(B, C),
      [DEADLINES]: zset({ [B]: deadline, [C]: deadline + 300_000 }),
    })
    expect(await fair(C).tryWaiting({ now: NOW + 50 })).toBe(0)
    const entered = await act(() => fair(B).tryWaiting({ now: NOW + 60 }))
    expect(entered.reply).toBeUndefined()
    expect(entered.keys).toEqual({
      n: hash({ [B]: 1 }, 30_000),
      [QUEUE]: list(C),
      [DEADLINES]: zset({ [C]: deadline }),
    })
  })

  test('notifies only the first waiter on unlock, and leaves that waiter queued', async () => {
    await fair(A).tryWaiting()
    await fair(B).tryWaiting()
    await fair(C).tryWaiting()
    const step = await act(() => fair(A).unlock('1'))
    expect(step).toMatchObject({
      reply: 1,
      messages: [{ channel: `redisson_lock__channel:{n}:${B}`, payload: '0' }],
    })
    expect(await fair(B).queue()).toEqual([B, C])
    expect((await act(() => fair(C).unlock('2'))).messages).toHaveLength(1)
  })

  test.each([
    { who: B, queue: [C], shifted: [C] },
    { who: C, queue: [B], shifted: [] },
  ])(
    'changes only the deadlines of the waiters behind a waiter that gives up (case %#)',
    async ({ who, queue, shifted }) => {
      await fair(A).tryWaiting({ now: NOW })
      await fair(B).tryWaiting({ now: NOW, waitMs: 5_000 })
      await fair(C).tryWaiting({ now: NOW, waitMs: 5_000 })
      const before = Object.fromEntries(
        await Promise.all(
          queue.map(async (owner) => [owner, Number(await fair(owner).deadlineOf())] as const),
        ),
      )
      expect((await act(() => fair(who).acquireFailed(5_000))).messages).toEqual([])
      expect(await fair(A).queue()).toEqual(queue)
      for (const owner of queue) {
        const shift = shifted.includes(owner) ? 5_000 : 0
        expect(await fair(owner).deadlineOf()).toBe(Number(before[owner]) - shift)
      }
    },
  )

  test('returns retry delays of 30, 35, 40 and 45 s to four waiters with a 5 s wait time when the lease is 30 s', async () => {
    const startedAtMs = Date.now()
    const about = (ms: number) => remainderOf(ms, startedAtMs)
    await fair(A).tryWaiting({ now: NOW })
    const delays = []
    for (const i of [1, 2, 3, 4]) {
      delays.push(Number(await fair(`${B}${i}`).tryWaiting({ now: NOW, waitMs: 5_000 })))
    }
    expect(delays).toEqual([30_000, 35_000, 40_000, 45_000].map(about))
    await fair(`${B}2`).acquireFailed(5_000)
    const again = await Promise.all(
      [1, 3, 4].map((i) => fair(`${B}${i}`).tryWaiting({ now: NOW, waitMs: 5_000 })),
    )
    expect(again).toEqual([30_000, 30_000, 30_000].map(about))
    await fair(A).unlock('1', { now: NOW })
    expect(await fair(`${B}1`).tryWaiting({ now: NOW, waitMs: 5_000 })).toBeUndefined()
  })
})

describe('the simulated Redisson read/write lock', () => {
  const rw = (owner: string) => new PeerReadWriteLock(fixture.raw, 'n', owner)
  const holdOf = (owner: string, i: number) => `{n}:${owner}:rwlock_timeout:${i}`

  test('adds the new lease to the TTL when the writer re-enters, and downgrades to read mode without publishing', async () => {
    const startedAtMs = Date.now()
    expect((await act(() => rw(A).write(20_000))).keys).toEqual({
      n: hash({ mode: 'write', [`${A}:write`]: 1 }, 20_000),
    })
    await rw(A).write(20_000)
    const ttl = Number(await fixture.raw.command('PTTL', 'n'))
    expect(ttl).toEqual(remainderOf(40_000, startedAtMs))
    await rw(A).read(10_000)
    expect((await act(() => rw(A).unlockWrite('1', 20_000))).keys).toEqual({
      n: hash({ mode: 'write', [`${A}:write`]: 1, [A]: 1 }, 20_000),
      [holdOf(A, 1)]: expect.objectContaining(text(1, expect.any(Number) as number)) as unknown,
    })
    expect(await rw(B).read()).toBeGreaterThan(0)
    const downgraded = await act(() => rw(A).unlockWrite('2'))
    expect(downgraded).toMatchObject({ reply: 1, messages: [] })
    expect(downgraded.keys['n']).toMatchObject({ value: { mode: 'read', [A]: '1' } })
    expect(await rw(B).read()).toBeUndefined()
    expect(await rw(A).write()).toBeGreaterThan(0)
  })

  test('sets the TTL to the longest remaining hold when a reader unlocks', async () => {
    await rw(A).read(30_000)
    await rw(B).read(10_000)
    expect((await act(() => rw(B).read(20_000))).keys).toMatchObject({
      n: { value: { mode: 'read', [A]: '1', [B]: '2' } },
      [holdOf(A, 1)]: { type: 'string' },
      [holdOf(B, 1)]: { type: 'string' },
      [holdOf(B, 2)]: text(1, 20_000),
    })
    const step = await act(() => rw(A).unlockRead('1'))
    expect(step).toMatchObject({ reply: 0, messages: [] })
    expect(Object.keys(step.keys).sort()).toEqual(['n', holdOf(B, 1), holdOf(B, 2)].sort())
    expect(await fixture.raw.command('PTTL', 'n')).toBeLessThanOrEqual(20_000)
    expect(Object.keys((await act(() => rw(B).unlockRead('2'))).keys).sort()).toEqual(
      ['n', holdOf(B, 1)].sort(),
    )
    expect(await act(() => rw(B).unlockRead('3'))).toEqual({
      reply: 1,
      keys: {},
      messages: [{ channel: RW_CHANNEL, payload: '0' }],
    })
  })

  test('publishes 1 on a write unlock and 0 on a read unlock, even if the lock is already free', async () => {
    await rw(A).write()
    expect((await act(() => rw(A).unlockWrite('1'))).messages).toEqual([
      { channel: RW_CHANNEL, payload: '1' },
    ])
    expect(await act(() => rw(A).unlockWrite('2'))).toMatchObject({ messages: [{ payload: '1' }] })
    expect(await act(() => rw(A).unlockRead('3'))).toMatchObject({ messages: [{ payload: '0' }] })
    await rw(A).write()
    expect(await act(() => rw(B).unlockWrite('4'))).toMatchObject({ reply: undefined, messages: [] })
    expect(await act(() => rw(B).forceUnlock('read'))).toMatchObject({ reply: false, messages: [] })
    expect(await act(() => rw(B).forceUnlock('write'))).toMatchObject({
      reply: true,
      messages: [{ payload: '1' }],
    })
  })

  test("renews only the expiry keys that belong to the calling owner's read locks", async () => {
    await rw(A).read(10_000)
    await act(() => rw(B).read(20_000))
    const { reply, keys } = await act(() => rw(A).renewRead(60_000))
    expect(reply).toBe(true)
    expect(keys[holdOf(A, 1)]).toEqual(text(1, 60_000))
    expect(keys[holdOf(B, 1)]).toEqual(text(1, 20_000))
    expect([await rw(C).renewRead(), await rw(A).renewWrite()]).toEqual([false, false])
  })
})
