/** The effect of calls by permit id on a permit lease of the same process. */
import { expect, it } from 'vitest'
import { EngineError, newDelivery } from '../../../../src/engine/engine.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import type { PermitOptions } from '../../../../src/synchronizers/permit-semaphore/permit-arguments.ts'
import { PermitSemaphoreImpl } from '../../../../src/synchronizers/permit-semaphore/permit-semaphore.ts'
import { pause } from '../../../../src/util/clock.ts'
import {
  neverReply,
  noConnection,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
} from '../../../support/intercepting-engine.ts'
import {
  blockBeforeReply,
  deliverDuplicate,
  interceptOnce,
  requestsOf,
  resent,
} from '../../../support/interceptors.ts'

const UNKNOWN_ID = '0'.repeat(32)
const RELEASES: [string, (seats: PermitSemaphoreImpl, id: string) => Promise<unknown>][] = [
  ['release', (seats, id) => seats.release(id)],
  ['releaseAll', (seats, id) => seats.releaseAll([id])],
  ['tryRelease', (seats, id) => seats.tryRelease([id])],
]

/** Takes all permits of a semaphore in one lease. `intercept` disturbs every operation of one kind. */
async function holdPermits(options: PermitOptions = {}, total = 1) {
  const fixture = runtimeFixture()
  const { engine, runtime } = fixture
  const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total })
  const lease = await seats.acquire(total, options)
  const intercept = (op: Operation['op'], interceptor: Interceptor) => {
    engine.interceptor = (operation, run, delivery) =>
      operation.op === op ? interceptor(operation, run, delivery) : run()
  }
  return { ...fixture, seats, lease, id: lease.ids[0] ?? '', intercept }
}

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
  ...RELEASES,
  ['updateLeaseTime', (seats, id) => seats.updateLeaseTime(id, 1_000)],
])('a refused %s() reports `not-applied` only if it has touched no local lease', async (_, call) => {
  const { clock, engine, runtime } = runtimeFixture()
  const seats = new PermitSemaphoreImpl(runtime, { type: 'permits', name: 'x', displayName: 'x', total: 1 })
  const lease = await seats.acquire()
  engine.interceptor = () => unavailable('not-applied')
  const foreign = trackPromise(call(seats, UNKNOWN_ID))
  await clock.advance(4_000)
  expect([foreign.error, lease.held]).toMatchObject([{ outcome: 'not-applied' }, true])
  const own = trackPromise(call(seats, lease.ids[0] ?? ''))
  await clock.advance(4_000)
  expect([own.error, lease.held]).toMatchObject([{ outcome: 'unknown' }, false])
})

it.each(RELEASES)(
  '%s() without a reply ends the lease, whose release returns the permits',
  async (_, call) => {
    const { clock, seats, lease, id, intercept } = await holdPermits({}, 2)
    intercept('permits.releaseByIds', neverReply)
    const releasing = trackPromise(call(seats, id))
    await clock.advance(4_000)
    expect([releasing.error, lease.held, lease.signal.reason]).toMatchObject([
      { outcome: 'unknown' },
      false,
      { reason: 'stolen' },
    ])
    expect([await seats.available(), await lease.release()]).toEqual([0, 'stolen'])
    await clock.advance(0)
    expect(await seats.available()).toBe(2)
  },
)

it.each<[string, Interceptor]>([
  ['was never sent', noConnection],
  [
    'the store has refused',
    () => Promise.reject(new EngineError('no', { kind: 'refused', outcome: 'not-applied' })),
  ],
])('a lease survives a release by id that %s', async (_, interceptor) => {
  const { clock, seats, lease, id, intercept } = await holdPermits()
  intercept('permits.releaseByIds', interceptor)
  const releasing = trackPromise(seats.release(id))
  await clock.advance(60_000)
  expect([releasing.error, lease.held]).toMatchObject([{ outcome: 'unknown' }, true])
})

it('a releaseAll() that resolves because it was resent ends the lease, even if its last copy released nothing', async () => {
  const { clock, seats, lease, id, intercept } = await holdPermits()
  intercept('permits.releaseByIds', resent)
  await seats.releaseAll([id, UNKNOWN_ID])
  await clock.advance(10)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})

it('a renewal that overtakes a release by id does not make the lease held, even after another release has failed', async () => {
  const { clock, engine, seats, lease, id } = await holdPermits()
  await clock.advance(9_000)
  interceptOnce(engine, 'permits.releaseByIds', (_operation, run) => pause(clock, 2_000, true).then(run))
  const releasing = trackPromise(seats.release(id))
  for (let ms = 0; ms < 1_900; ms += 100) {
    if (ms === 1_500) await expect(seats.releaseAll([id, UNKNOWN_ID])).rejects.toThrow('none was released')
    await clock.advance(100)
    expect([lease.held, lease.remaining]).toEqual([false, 0])
    // Reading `held` sends no renewal beyond the regular one.
    if (ms === 1_400) expect(requestsOf(engine, 'permits.renew')).toHaveLength(1)
  }
  await clock.advance(100)
  expect([releasing.settled, lease.signal.aborted]).toEqual([true, true])
})

it('a lease whose permit is gone is not held after a failed releaseAll(), despite a renewal from before the failure', async () => {
  const { clock, engine, seats, lease, id, intercept } = await holdPermits()
  intercept('permits.renew', (_operation, run) => run().finally(() => pause(clock, 1_000, true)))
  await clock.advance(10_500)
  await engine.execute({ op: 'permits.releaseByIds', name: 'x', ids: [id], all: true }, newDelivery())
  await expect(seats.releaseAll([id, UNKNOWN_ID])).rejects.toThrow('none was released')
  expect(lease.held).toBe(false)
  await clock.advance(1_000)
  expect(lease.held).toBe(false)
})

const PROLONGATIONS: [string, (held: Awaited<ReturnType<typeof holdPermits>>) => Promise<unknown>][] = [
  ['updateLeaseTime', ({ seats, id }) => seats.updateLeaseTime(id, 120_000)],
  ['extend', ({ lease }) => lease.extend(120_000)],
]

it.each(PROLONGATIONS)(
  'the reply to an earlier %s() does not prolong a permit that is being shortened',
  async (_, prolong) => {
    const held = await holdPermits({ leaseTime: 60_000 })
    const { clock, engine, seats, lease, id } = held
    engine.interceptor = async (operation, run) => {
      await pause(clock, 1, true)
      const reply = await run()
      if (operation.op === 'permits.update' && operation.leaseMs === 1_000) await pause(clock, 2_000, true)
      return reply
    }
    const prolonging = trackPromise(prolong(held))
    trackPromise(seats.updateLeaseTime(id, 1_000))
    await clock.advance(900)
    expect([prolonging.settled, lease.held]).toEqual([true, true])
    await clock.advance(102)
    expect(lease.held).toBe(false)
  },
)

it('a renewal that waited to be sent does not prolong a permit that was shortened meanwhile', async () => {
  const { clock, engine, seats, lease, id } = await holdPermits()
  engine.interceptor = async (operation, run) => {
    await pause(clock, 500, true)
    const reply = await run()
    if (operation.op === 'permits.update') await pause(clock, 2_000, true)
    return reply
  }
  await clock.advance(10_100)
  trackPromise(seats.updateLeaseTime(id, 1_000))
  await clock.advance(900)
  expect(lease.held).toBe(true)
  await clock.advance(100)
  expect(lease.held).toBe(false)
})

it.each(PROLONGATIONS)(
  '%s() succeeds only once an unanswered update can no longer shorten the permit',
  async (_, prolong) => {
    const held = await holdPermits({ leaseTime: 60_000 })
    const { clock, engine, seats, lease, id, intercept } = held
    engine.interceptor = neverReply
    const updating = trackPromise(seats.updateLeaseTime(id, 10_000))
    await clock.advance(3_500)
    intercept('semaphore.end', noConnection)
    const prolonging = trackPromise(prolong(held))
    await clock.advance(3_500)
    expect([updating.error, prolonging.error]).toMatchObject([
      { outcome: 'unknown' },
      { code: 'HOLDFAST_UNAVAILABLE' },
    ])
    engine.interceptor = (_operation, run) => run()
    await prolong(held)
    await deliverDuplicate(engine, 'permits.update')
    expect(Math.min(lease.remaining, await seats.remainingTime(id))).toBeGreaterThan(110_000)
    // Later calls need no cancellation.
    intercept('semaphore.end', noConnection)
    await prolong(held)
  },
)
