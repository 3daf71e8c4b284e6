/** What an acquire undoes when its command was resent, unanswered or not replicated. */
import { expect, it } from 'vitest'
import { EngineError } from '../../../../src/engine/engine.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { PermitSemaphoreImpl } from '../../../../src/synchronizers/permit-semaphore/permit-semaphore.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'
import {
  blockBeforeReply,
  deliverDuplicate,
  interceptOnce,
  requestsOf,
  resent,
} from '../../../support/interceptors.ts'

const lockOf = (type: 'lock' | 'fair', { runtime }: RuntimeFixture) =>
  new PlainLeaseLock(runtime, { type, name: 'x', displayName: 'x' }, true)

const unreplicated: Interceptor = async (_, run) => {
  await run()
  const shortfall = { acks: 0, required: 1 }
  throw new EngineError('too few replicas', { kind: 'unavailable', outcome: 'unknown', shortfall })
}

it("when a hand-off is not replicated, the holder's release succeeds and the waiter acquires the lock with a new owner id", async () => {
  const { clock, engine, lock } = runtimeFixture()
  const holder = await lock().acquire()
  // A waiter with its own leaseTime needs a command for the hand-off.
  const waiter = trackPromise(lock().acquire({ leaseTime: 10_000 }))
  await clock.advance(0)
  interceptOnce(engine, 'lock.pass', unreplicated)
  expect(await holder.release()).toBe('released')
  await clock.advance(1_000)
  const [handOff] = requestsOf(engine, 'lock.pass')
  expect(requestsOf(engine, 'lock.release').map(({ owner }) => owner)).toEqual([handOff?.nextOwner])
  expect(waiter.value?.owner).not.toBe(handOff?.nextOwner)
  expect(await lock().isHeldBy(waiter.value?.owner ?? '')).toBe(true)
})

it('a delayed undo of an unreplicated grant does not free the lock that the same call has got since', async () => {
  const { clock, engine, lock } = runtimeFixture()
  interceptOnce(engine, 'lock.acquire', unreplicated)
  const { interceptor } = engine
  engine.interceptor = (operation, run, delivery) =>
    operation.op === 'lock.release' && clock.now() < 2_000
      ? unavailable('not-applied')
      : interceptor(operation, run, delivery)
  const call = trackPromise(lock().acquire())
  await clock.advance(5_000)
  expect(await lock().isHeldBy(call.value?.owner ?? '')).toBe(true)
})

it.for([
  ['lock', 'was unanswered'],
  ['lock', 'was not replicated'],
  ['fair', 'was not replicated'],
  ['fair', 'came too late'],
] as const)(
  'a late copy of the first attempt at a %s, which %s, cannot take it after the release',
  async ([type, what]) => {
    const fixture = runtimeFixture()
    const { clock, engine } = fixture
    const lock = lockOf(type, fixture)
    const faults = {
      'was unanswered': neverReply,
      'was not replicated': unreplicated,
      'came too late': blockBeforeReply(clock, 1_000),
    }
    interceptOnce(engine, `${type}.acquire`, faults[what])
    const call = trackPromise(lock.using({ leaseTime: 1_000 }, () => 'done'))
    await clock.advance(5_000)
    expect(call.value).toBe('done')
    await deliverDuplicate(engine, `${type}.acquire`)
    expect(await lock.isLocked()).toBe(false)
  },
)

it('a delayed duplicate of an acquire request cannot take a fair lock after its caller has left the queue', async () => {
  const fixture = runtimeFixture()
  const { clock, engine } = fixture
  const fair = lockOf('fair', fixture)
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

it.for(['busy', 'reserved'])(
  'a delayed duplicate of a permit request that was refused as %s takes no permit while the caller waits',
  async (outcome) => {
    const { clock, engine, runtime } = runtimeFixture()
    const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total: 1 })
    interceptOnce(engine, 'permits.acquire', (operation, _run, delivery) =>
      resent(operation, () => Promise.resolve({ outcome, available: 0, total: 1, ttlMs: 100 }), delivery),
    )
    const waiter = trackPromise(seats.acquire())
    await clock.advance(0)
    expect(await deliverDuplicate(engine, 'permits.acquire')).toMatchObject({ outcome: 'dead' })
    await clock.advance(2_000)
    expect(waiter.value?.held).toBe(true)
    expect(await seats.acquired()).toBe(1)
  },
)

it('a release reports a theft if its hand-off certainly had no effect', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const holder = await lock().acquire()
  trackPromise(lock().acquire({ leaseTime: 10_000 }))
  await clock.advance(0)
  interceptOnce(engine, 'lock.pass', async () => {
    await lock().forceRelease()
    return unavailable('not-applied')
  })
  expect(await holder.release()).toBe('stolen')
})

it('an outage is not blamed on a failure from before the last reply', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock } = fixture
  await lockInOtherProcess(fixture).acquire()
  const cause = new Error('ECONNRESET')
  interceptOnce(engine, 'lock.acquire', () =>
    Promise.reject(new EngineError(cause.message, { kind: 'unavailable', outcome: 'not-applied', cause })),
  )
  const call = trackPromise(lock().acquire())
  await clock.advance(2_000)
  engine.interceptor = neverReply
  await clock.advance(60_000)
  expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  expect(String(call.error)).not.toContain(cause.message)
})
