/** One lease, from its grant to its release. */
import { expect, it } from 'vitest'
import type { Lease } from '../../../src/lease/hold/lease.ts'
import { EngineError } from '../../../src/engine/engine.ts'
import { ClosedError, NotHeldError } from '../../../src/errors.ts'
import { collectEvents } from '../../contract/events.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../support/intercepting-engine.ts'
import { deliverDuplicate, interceptOnce, requestsOf, resent } from '../../support/interceptors.ts'

it.each([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])(
  'acquire() either returns a lease or leaves the lock free when its signal aborts %i microtasks after the grant',
  async (microtasks) => {
    const fixture = runtimeFixture()
    const controller = new AbortController()
    fixture.engine.interceptor = async (_operation, run) => {
      const reply = await run()
      abortLater(controller, microtasks)
      return reply
    }
    const call = trackPromise<Lease>(fixture.lock().acquire({ signal: controller.signal, minHold: 20_000 }))
    await fixture.clock.advance(0)
    fixture.engine.interceptor = (_operation, run) => run()
    expect(call.value === undefined).toBe(call.error === controller.signal.reason)
    expect(await lockInOtherProcess(fixture).isLocked()).toBe(call.value !== undefined)
    expect(fixture.runtime.stats().held).toBe(call.value === undefined ? 0 : 1)
  },
)

it('a retried release keeps the lock for the remainder of minHold', async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const lease = await fixture.lock().acquire({ minHold: 20_000 })
  fixture.engine.interceptor = neverReply
  const release = trackPromise(lease.release())
  await fixture.clock.advance(10_000)
  expect(release.value).toBe('unknown')
  fixture.engine.interceptor = (_operation, run) => run()
  await fixture.clock.advance(5_000)
  expect(fixture.runtime.stats().compensating).toBe(0)
  expect(await lockInOtherProcess(fixture).isLocked()).toBe(true)
  await fixture.clock.advance(5_000)
  expect(await lockInOtherProcess(fixture).isLocked()).toBe(false)
})

it.each([0, 1_000])(
  'acquire() rejects with UnavailableError and frees the lock if the reply is invalid (waitTime %i)',
  async (waitTime) => {
    const fixture = runtimeFixture()
    const cause = new Error('a reply that it does not declare')
    fixture.engine.interceptor = async ({ op }, run) => {
      const reply = await run()
      if (op === 'lock.acquire') throw cause
      return reply
    }
    const error: unknown = await fixture
      .lock()
      .acquire({ waitTime })
      .catch((reason: unknown) => reason)
    expect(error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown', cause })
    await fixture.clock.advance(0)
    expect(await lockInOtherProcess(fixture).isLocked()).toBe(false)
  },
)

it('isLocked(), remainingTime() and forceRelease() reject after close()', async () => {
  const fixture = runtimeFixture()
  await fixture.runtime.close(0)
  await expect(fixture.lock().isLocked()).rejects.toBeInstanceOf(ClosedError)
  await expect(fixture.lock().remainingTime()).rejects.toBeInstanceOf(ClosedError)
  await expect(fixture.lock().forceRelease()).rejects.toBeInstanceOf(ClosedError)
})

function abortLater(controller: AbortController, microtasks: number): void {
  if (microtasks === 0) controller.abort(new Error('enough'))
  else
    queueMicrotask(() => {
      abortLater(controller, microtasks - 1)
    })
}

it("release() returns 'expired', not 'stolen', if it finds another owner after the lease ran out", async () => {
  const { clock, lock, engine } = runtimeFixture()
  const lease = await lock().acquire({ leaseTime: 1_000 })
  engine.interceptor = async ({ op }, run, delivery) => {
    if (op !== 'lock.release') return run()
    // The release was sent before the deadline and delayed in transit.
    Object.assign(delivery, {
      sends: 1,
      atMostOnce: true,
      firstSentAtMs: clock.now(),
      lastSentAtMs: clock.now(),
    })
    clock.block(1_500)
    return Promise.resolve({ outcome: 'taken' })
  }
  expect(await lease.release()).toBe('expired')
})

it.for([
  ['released', 0],
  ['unknown', 1_000],
] as const)(
  "a resent release that finds no owner returns '%s' after %i ms of a 1 s lease",
  async ([outcome, elapsedMs]) => {
    const { clock, engine, lock } = runtimeFixture()
    const lease = await lock().acquire({ leaseTime: 1_000 })
    engine.interceptor = (operation, run, delivery) => run().then(() => resent(operation, run, delivery))
    clock.block(elapsedMs)
    expect(await lease.release()).toBe(outcome)
  },
)

it('an outer lease that is released first is no longer held, and the nested one keeps the lock', async () => {
  const { lock } = runtimeFixture()
  const outer = await lock().acquire()
  const nested = await lock().acquire({ within: outer })
  expect(await outer.release()).toBe('still-held')
  expect([outer.held, nested.held, await lock().isLocked()]).toEqual([false, true, true])
})

it('a nested release reports an expiry, even if the store still has the lock', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const outer = await lock().acquire({ leaseTime: 1_000 })
  const nested = await lock().acquire({ within: outer, leaseTime: 1_000 })
  await clock.advance(nested.remaining)
  expect(await lock().isLocked()).toBe(true)
  expect(await nested.release()).toBe('expired')
  expect(requestsOf(engine, 'lock.leave')).toEqual([])
})

it.for([
  ['lock.release', 'unknown'],
  ['lock.leave', 'still-held'],
] as const)("an unanswered %s returns '%s' after commandTimeout", async ([op, outcome]) => {
  const { clock, engine, lock } = runtimeFixture({ commandTimeout: 500 })
  const lease = await lock().acquire()
  if (op === 'lock.leave') await lock().acquire({ within: lease })
  interceptOnce(engine, op, neverReply)
  const releasing = trackPromise(lease.release())
  await clock.advance(499)
  expect(releasing.settled).toBe(false)
  await clock.advance(1)
  expect(releasing.value).toBe(outcome)
})

it('a late duplicate of a resent acquire does not take the lock again after its release', async () => {
  const { engine, lock } = runtimeFixture()
  interceptOnce(engine, 'lock.acquire', resent)
  await lock().using(() => undefined)
  await deliverDuplicate(engine, 'lock.acquire')
  expect(await lock().isLocked()).toBe(false)
})

it('a release does not overtake an extend() that is in flight', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const lease = await lock().acquire()
  interceptOnce(engine, 'lock.renew', neverReply)
  trackPromise(lease.extend(60_000))
  const releasing = trackPromise(lease.release())
  await clock.advance(100)
  expect(requestsOf(engine, 'lock.release')).toEqual([])
  await clock.advance(10_000)
  expect(releasing.value).toBe('released')
})

it('extend() is not retried after a release', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const outer = await lock().acquire({ leaseTime: 1_000 })
  const nested = await lock().acquire({ within: outer, leaseTime: 1_000 })
  interceptOnce(engine, 'lock.renew', () => unavailable('not-applied'))
  const extending = trackPromise(nested.extend(60_000))
  void nested.release()
  await clock.advance(1_001)
  expect(extending.error).toBeInstanceOf(NotHeldError)
  expect(await lock().isLocked()).toBe(false)
})

it.for(['refused', 'unavailable'] as const)(
  'extend() reports `not-applied` before the lease expires if the error is `%s`',
  async (kind) => {
    const { clock, engine, lock } = runtimeFixture()
    const lease = await lock().acquire({ leaseTime: 1_000 })
    engine.interceptor = () => Promise.reject(new EngineError('no', { kind, outcome: 'not-applied' }))
    const extending = trackPromise(lease.extend(60_000))
    await clock.advance(kind === 'refused' ? 0 : 997)
    expect(extending.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' })
  },
)

it('a lock is no longer renewed once its only renewed lease is released', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const outer = await lock().acquire({ leaseTime: 1_000 })
  await lock().using({ within: outer }, () => undefined)
  await clock.advance(30_000)
  // A renewal to 0 ms only checks the fixed lease.
  const prolongations = requestsOf(engine, 'lock.renew').filter(({ ttlMs }) => ttlMs > 0)
  expect([outer.held, prolongations]).toEqual([false, []])
})

it.for(['holdfast:lost', 'holdfast:release'] as const)(
  '%s reports the time since the grant',
  async (channel) => {
    const { clock, lock } = runtimeFixture()
    const reports = collectEvents(channel, 'timed')
    await clock.advance(5_000)
    const lease = await lock('timed').acquire({ leaseTime: 1_000 })
    clock.block(2_000)
    expect(lease.held).toBe(false)
    await lease.release()
    expect(reports).toMatchObject([{ held: 2_000 }])
  },
)
