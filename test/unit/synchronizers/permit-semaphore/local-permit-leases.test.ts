/** The effect of `updateLeaseTime()` on a permit lease of the same process. */
import { expect, it } from 'vitest'
import { PermitSemaphoreImpl } from '../../../../src/synchronizers/permit-semaphore/permit-semaphore.js'
import { runtimeFixture } from '../../../support/intercepting-engine.js'
import { blockBeforeReply } from '../../../support/interceptors.js'

it('updateLeaseTime() does not revive a lease that expired locally before the reply arrived', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total: 1 })
  const lease = await seats.acquire({ leaseTime: 1_000 })
  const { signal } = lease
  engine.interceptor = blockBeforeReply(clock, 1_000)
  expect(await seats.updateLeaseTime(lease.ids[0] ?? '', 60_000)).toBe(true)
  expect(lease.held).toBe(false)
  expect(signal.reason).toMatchObject({ reason: 'expired' })
})
