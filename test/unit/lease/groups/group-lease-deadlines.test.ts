/** Group leases whose time runs out, or is in doubt, before any timer has fired. */
import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../src/locks/multi-lock.js'
import { runtimeFixture } from '../../../support/intercepting-engine.js'

it('a multi-lock lease is lost at maxHold, even if a blocked event loop delays the timer', async () => {
  const { clock, lock, runtime } = runtimeFixture()
  const lease = await new MultiLockImpl(runtime, [lock('x'), lock('y')]).acquire({ maxHold: 100 })
  const { signal } = lease
  clock.block(99)
  expect(lease.held).toBe(true)
  clock.block(1)
  expect(lease.held).toBe(false)
  expect(signal.reason).toMatchObject({ reason: 'max-hold' })
})

it("assertHeld() of a multi-lock lease throws 'unknown' after the machine slept, until a renewal succeeds", async () => {
  const { clock, lock, runtime } = runtimeFixture()
  const lease = await new MultiLockImpl(runtime, [lock('x'), lock('y')]).acquire()
  // The store keeps the locks for 30 s, but the holder stops trusting them 302 ms earlier.
  clock.sleepMachine(29_900)
  expect(() => lease.assertHeld()).toThrow(expect.objectContaining({ reason: 'unknown' }) as Error)
  await clock.advance(5)
  expect(() => lease.assertHeld()).not.toThrow()
})
