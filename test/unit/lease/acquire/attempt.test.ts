/** What an acquire undoes when its command was resent, unanswered or not replicated. */
import { expect, it } from 'vitest'
import { EngineError } from '../../../../src/engine/engine.js'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.js'
import { PermitSemaphoreImpl } from '../../../../src/synchronizers/permit-semaphore/permit-semaphore.js'
import { runtimeFixture, trackPromise } from '../../../support/intercepting-engine.js'
import { deliverDuplicate, interceptOnce, requestsOf, resent } from '../../../support/interceptors.js'

it("when a hand-off is not replicated, the holder's release succeeds and the waiter acquires the lock with a new owner id", async () => {
  const { clock, engine, lock } = runtimeFixture()
  const holder = await lock().acquire()
  // A waiter with its own leaseTime needs a command for the hand-off.
  const waiter = trackPromise(lock().acquire({ leaseTime: 10_000 }))
  await clock.advance(0)
  interceptOnce(engine, 'lock.pass', async (_, run) => {
    await run()
    const shortfall = { acks: 0, required: 1 }
    throw new EngineError('too few replicas', { kind: 'unavailable', outcome: 'unknown', shortfall })
  })
  expect(await holder.release()).toBe('released')
  await clock.advance(1_000)
  const [handOff] = requestsOf(engine, 'lock.pass')
  expect(requestsOf(engine, 'lock.release').map(({ owner }) => owner)).toEqual([handOff?.nextOwner])
  expect(waiter.value?.owner).not.toBe(handOff?.nextOwner)
  expect(await lock().isHeldBy(waiter.value?.owner ?? '')).toBe(true)
})

it('a delayed duplicate of an acquire request cannot take a fair lock after its caller has left the queue', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const fair = new PlainLeaseLock(runtime, { type: 'fair', name: 'x', displayName: 'x' }, true)
  const holder = await fair.acquire()
  engine.requests.length = 0
  interceptOnce(engine, 'fair.acquire', resent)
  const waiter = trackPromise(fair.tryAcquire({ waitTime: 100 }))
  await clock.advance(200)
  expect(waiter.value).toBeNull()
  await holder.release()
  expect(await deliverDuplicate(engine, 'fair.acquire')).toMatchObject({ outcome: 'dead' })
  expect(await fair.isLocked()).toBe(false)
})

it.for(['busy', 'reserved'])(
  'a delayed duplicate of an acquire request cannot take a lock that was refused as %s',
  async (outcome) => {
    const { clock, engine, lock } = runtimeFixture()
    interceptOnce(engine, 'lock.acquire', (operation, _run, delivery) =>
      resent(operation, () => Promise.resolve({ outcome, holder: 'other', ttlMs: 1 }), delivery),
    )
    expect(await lock().tryAcquire()).toBeNull()
    await clock.advance(0)
    await deliverDuplicate(engine, 'lock.acquire')
    expect(await lock().isLocked()).toBe(false)
  },
)

it('a delayed duplicate of a refused permit request takes no permit while the caller keeps waiting', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total: 1 })
  interceptOnce(engine, 'permits.acquire', (operation, _run, delivery) =>
    resent(operation, () => Promise.resolve({ outcome: 'reserved' }), delivery),
  )
  const waiter = trackPromise(seats.acquire())
  await clock.advance(0)
  expect(await deliverDuplicate(engine, 'permits.acquire')).toMatchObject({ outcome: 'dead' })
  await clock.advance(2_000)
  expect(waiter.value?.held).toBe(true)
  expect(await seats.acquired()).toBe(1)
})
