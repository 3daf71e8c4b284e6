/** The effect of calls by permit id on a permit lease of the same process. */
import { expect, it } from 'vitest'
import { PermitSemaphoreImpl } from '../../../../src/synchronizers/permit-semaphore/permit-semaphore.js'
import { runtimeFixture, trackPromise, unavailable } from '../../../support/intercepting-engine.js'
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

it.each<[string, (seats: PermitSemaphoreImpl, id: string) => Promise<unknown>]>([
  ['release', (seats, id) => seats.release(id)],
  ['releaseAll', (seats, id) => seats.releaseAll([id])],
  ['tryRelease', (seats, id) => seats.tryRelease([id])],
  ['updateLeaseTime', (seats, id) => seats.updateLeaseTime(id, 1_000)],
])('a refused %s() reports `not-applied` only if it has touched no local lease', async (_, call) => {
  const { clock, engine, runtime } = runtimeFixture()
  const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total: 1 })
  const lease = await seats.acquire()
  engine.interceptor = () => unavailable('not-applied')
  const foreign = trackPromise(call(seats, '0'.repeat(32)))
  await clock.advance(4_000)
  expect([foreign.error, lease.held]).toMatchObject([{ outcome: 'not-applied' }, true])
  const own = trackPromise(call(seats, lease.ids[0] ?? ''))
  await clock.advance(4_000)
  expect([own.error, lease.held]).toMatchObject([{ outcome: 'unknown' }, false])
})
