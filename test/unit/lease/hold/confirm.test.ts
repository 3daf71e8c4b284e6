/** `lease.confirm()` without a SQL database. The tests of each SQL store cover the rest. */
import { describe, expect, test, vi } from 'vitest'
import { connect, ManualClock, type ExclusiveLock, type Holdfast } from '../../../../src/index.ts'
import { runtimeFixture } from '../../../support/intercepting-engine.ts'

test('confirm() refuses a client in place of a query function', async () => {
  const lease = await runtimeFixture().lock().acquire()
  await expect(lease.confirm({ query: vi.fn<() => void>() } as never)).rejects.toThrow(
    new TypeError('confirm needs a function that runs a statement, but got an object'),
  )
})

test('confirm() runs no statement on a store without transactions, and the lease continues', async () => {
  const fixture = runtimeFixture()
  Object.assign(fixture.engine, { name: 'redis' })
  const lease = await fixture.lock().acquire()
  const query = vi.fn<() => Promise<[]>>()
  await expect(lease.confirm(query)).rejects.toThrow('use a fenced lock and a guard')
  expect(query).not.toHaveBeenCalled()
  expect(lease.held).toBe(true)
})

const KINDS: Record<string, (holdfast: Holdfast) => ExclusiveLock> = {
  lock: (holdfast) => holdfast.lock('a'),
  multiLock: (holdfast) => holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]),
}

describe.each(Object.entries(KINDS))('confirm() of a %s on the memory store', (_kind, lockOf) => {
  const query = (): Promise<never> => Promise.reject(new Error('the query ran'))

  test('passes until the lock is freed by force', async () => {
    await using holdfast = await connect('memory:', { clock: new ManualClock() })
    await using lease = await lockOf(holdfast).acquire()
    await lease.confirm(query)
    await holdfast.lock('a').forceRelease()
    await expect(lease.confirm(query)).rejects.toMatchObject({
      code: 'HOLDFAST_LEASE_LOST',
      reason: 'stolen',
    })
  })

  test('neither extends the lease nor excuses its expiry', async () => {
    const clock = new ManualClock()
    await using holdfast = await connect('memory:', { clock })
    const result = lockOf(holdfast).using({ leaseTime: 1_000 }, async (lease) => {
      await lease.confirm(query)
      await clock.advance(1_001)
    })
    await expect(result).rejects.toMatchObject({ reason: 'expired' })
  })
})
