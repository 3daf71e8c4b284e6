/** Acquiring unleased permits when the server has already cancelled the request. */
import { expect, it } from 'vitest'
import { SemaphoreImpl } from '../../../../src/synchronizers/semaphore/semaphore.ts'
import { runtimeFixture, trackPromise } from '../../../support/intercepting-engine.ts'
import { interceptOnce, replyWith, requestsOf } from '../../../support/interceptors.ts'

it('a semaphore waiter retries with a new request id when the server has cancelled its request, and takes its permits only once', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const seats = new SemaphoreImpl(runtime, { name: 'x', displayName: 'x' }, { permits: 3 })
  interceptOnce(engine, 'semaphore.acquire', replyWith({ outcome: 'dead' }))
  const acquiring = trackPromise(seats.acquire(2))
  await clock.advance(1_000)
  expect(acquiring.value?.permits).toBe(2)
  expect(await seats.available()).toBe(1)
  const [cancelled, granted] = requestsOf(engine, 'semaphore.acquire')
  expect(granted?.request).not.toBe(cancelled?.request)
})
