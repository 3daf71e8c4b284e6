import { expect, onTestFinished, test } from 'vitest'
import { connect, ManualClock } from '../../../../src/index.ts'

test('a lease that is lost before its deadline is no longer held', async () => {
  const holdfast = await connect('memory:', { clock: new ManualClock() })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  const lock = holdfast.lock('a')
  const lease = await lock.acquire({ leaseTime: 10_000 })
  expect(lease.held).toBe(true)
  await lock.forceRelease()
  await expect(lease.extend(20_000)).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
  expect(lease.held).toBe(false)
})
