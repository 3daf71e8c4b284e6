/** Acquiring a multi-lock with one command, when that command is resent, refused or answered too late. */
import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import { lockInOtherProcess, runtimeFixture, trackPromise } from '../../../../support/intercepting-engine.ts'
import {
  blockBeforeReply,
  deliverDuplicate,
  interceptOnce,
  replyWith,
  requestsOf,
  resent,
} from '../../../../support/interceptors.ts'

function setUp() {
  const fixture = runtimeFixture()
  return { ...fixture, multi: new MultiLockImpl(fixture.runtime, [fixture.lock('x'), fixture.lock('y')]) }
}

it('a delayed duplicate of a refused multi-lock request cannot take the locks', async () => {
  const fixture = setUp()
  const { clock, engine, multi } = fixture
  const other = await lockInOtherProcess(fixture).acquire()
  interceptOnce(engine, 'multi.acquire', resent)
  expect(await multi.tryAcquire()).toBeNull()
  await clock.advance(0)
  await other.release()
  expect(await deliverDuplicate(engine, 'multi.acquire')).toMatchObject({ outcome: 'dead' })
  expect(await multi.isLocked()).toBe(false)
})

it('a delayed duplicate of a granted multi-lock request cannot take the locks after they were released', async () => {
  const { engine, multi } = setUp()
  interceptOnce(engine, 'multi.acquire', resent)
  const lease = await multi.acquire()
  expect(await lease.release()).toBe('released')
  expect(await deliverDuplicate(engine, 'multi.acquire')).toMatchObject({ outcome: 'dead' })
  expect(await multi.isLocked()).toBe(false)
})

it('a multi-lock retries with a new owner id when a tombstone makes the server refuse its request', async () => {
  const fixture = setUp()
  const { clock, engine, multi } = fixture
  await lockInOtherProcess(fixture).acquire({ leaseTime: 300 })
  interceptOnce(engine, 'multi.acquire', replyWith({ outcome: 'dead', index: 0 }))
  const acquiring = trackPromise(multi.acquire())
  await clock.advance(1_000)
  expect(acquiring.value?.held).toBe(true)
  const [refused] = requestsOf(engine, 'multi.acquire')
  const [next] = requestsOf(engine, 'lock.acquire')
  expect(next).toBeDefined()
  expect(next?.owner).not.toBe(refused?.owner)
})

it('tryAcquire() on a multi-lock rejects and frees the locks when the lease expires before the reply arrives', async () => {
  const { clock, engine, multi } = setUp()
  // The drift allowance ends the lease after 988 ms, while the server still has the locks.
  interceptOnce(engine, 'multi.acquire', blockBeforeReply(clock, 995))
  await expect(multi.tryAcquire({ leaseTime: 1_000 })).rejects.toThrow(
    /leaseTime of 1000 ms expired before the grant arrived/,
  )
  await clock.advance(0)
  expect(await multi.isLocked()).toBe(false)
})

it('acquire() on a multi-lock retries with a new owner id when the lease expires before the reply arrives', async () => {
  const { clock, engine, multi } = setUp()
  interceptOnce(engine, 'multi.acquire', blockBeforeReply(clock, 995))
  const acquiring = trackPromise(multi.acquire({ leaseTime: 1_000 }))
  await clock.advance(100)
  const lease = acquiring.value
  expect(lease?.leases.map(({ held }) => held)).toEqual([true, true])
  expect(lease?.owner).not.toBe(requestsOf(engine, 'multi.acquire')[0]?.owner)
  expect(await multi.isHeldBy(lease?.owner ?? '')).toBe(true)
})
