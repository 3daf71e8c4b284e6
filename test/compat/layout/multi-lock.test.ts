/** The multi-lock's Redis layout: each member is stored like a standalone lock. */
import { expect, test } from 'vitest'
import { PeerFairLock } from '../imitation/fair-lock.ts'
import { PeerLock } from '../imitation/lock.ts'
import { hash } from '../imitation/snapshot.ts'
import { A, openHoldfast, setUpLayoutFixture } from './fixture.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)

test('a multi-lock of two locks writes only their two hashes and publishes on both channels', async () => {
  const holdfast = await openHoldfast(fixture)
  const both = holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')])
  const { reply: lease, keys } = await act(() => both.acquire({ leaseTime: 60_000 }))
  const owners = Object.fromEntries(lease.leases.map(({ lock, owner }) => [lock, owner]))
  expect(keys).toEqual({
    a: hash({ [owners['a'] ?? '']: 1 }, 60_000),
    b: hash({ [owners['b'] ?? '']: 1 }, 60_000),
  })
  const freed = await act(() => lease.release())
  expect(freed).toMatchObject({ reply: 'released', keys: {} })
  expect(new Set(freed.messages.map(({ channel, payload }) => `${channel} ${payload}`))).toEqual(
    new Set(['redisson_lock__channel:{a} 0', 'redisson_lock__channel:{b} 0']),
  )
})

test('a multi-lock acquires none of its member locks if Redisson holds one of them', async () => {
  const holdfast = await openHoldfast(fixture)
  const all = holdfast.multiLock([holdfast.lock('a'), holdfast.fairLock('b'), holdfast.spinLock('c')])
  const peer = new PeerLock(fixture.raw, 'c', A)
  await act(() => peer.tryAcquire(60_000))
  const { reply, keys } = await act(() => all.tryAcquire({ leaseTime: 60_000 }))
  expect([reply, keys]).toEqual([null, { c: hash({ [A]: 1 }, 60_000) }])
  await peer.unlock('1')
  const lease = await all.acquire({ leaseTime: 60_000 })
  expect(await new PeerFairLock(fixture.raw, 'b', { owner: A }).tryOnce()).toBe(1)
  expect(await lease.release()).toBe('released')
  expect((await act(() => Promise.resolve())).keys).toEqual({})
})

test('a multi-lock release succeeds after the server has briefly refused writes', async () => {
  const holdfast = await openHoldfast(fixture)
  const lease = await holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]).acquire()
  // The server has no replica, so this setting makes it refuse writes.
  await fixture.raw.command('CONFIG', 'SET', 'min-replicas-to-write', 1)
  const released = lease.release()
  await new Promise((resolve) => setTimeout(resolve, 200))
  await fixture.raw.command('CONFIG', 'SET', 'min-replicas-to-write', 0)
  expect(await released).toBe('released')
  expect(await fixture.raw.command('EXISTS', 'a', 'b')).toBe(0)
})
