/** A waiter checks the subscriber connection only if it has missed a message that should have arrived. */
import { expect, it } from 'vitest'
import { Runtime } from '../../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { resolveHoldfastOptions } from '../../../../src/options/options.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

/**
 * Counts checks of the subscriber connection. With `dropsMessages`, the connection is up but delivers nothing.
 */
function countChecks({ engine }: RuntimeFixture, dropsMessages: boolean): { checks: number } {
  const count = { checks: 0 }
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = (topic, listener) => ({
    ...subscribe(topic, dropsMessages ? () => undefined : listener),
    check: () => {
      count.checks += 1
      return Promise.resolve(true)
    },
  })
  return count
}

it('a waiter checks the subscriber connection when the lock was released but no release message arrived', async () => {
  const fixture = runtimeFixture()
  const subscriber = countChecks(fixture, true)
  const lease = await lockInOtherProcess(fixture).acquire()
  const waiter = trackPromise(fixture.lock().acquire())
  await fixture.clock.advance(6_000)
  expect(subscriber.checks).toBe(0)
  await lease.release()
  await fixture.clock.advance(5_000)
  expect(waiter.value).toMatchObject({ held: true })
  expect(subscriber.checks).toBe(1)
})

it('a waiter checks the subscriber connection once when the lock has a new holder but no release message arrived', async () => {
  const fixture = runtimeFixture()
  const subscriber = countChecks(fixture, true)
  const lease = await lockInOtherProcess(fixture).acquire()
  const waiter = trackPromise(fixture.lock().acquire())
  await fixture.clock.advance(1_000)
  await lease.release()
  await lockInOtherProcess(fixture).acquire()
  await fixture.clock.advance(5_000)
  expect(waiter.settled).toBe(false)
  expect(subscriber.checks).toBe(1)
  await fixture.clock.advance(20_000)
  expect(subscriber.checks).toBe(1)
})

it('a waiter does not check the subscriber connection when a lease expires, whatever its TTL', async () => {
  for (const leaseTime of [300, 4_999, 5_000, 5_001, 12_345]) {
    const fixture = runtimeFixture()
    const subscriber = countChecks(fixture, true)
    await lockInOtherProcess(fixture).acquire({ leaseTime })
    const waiter = trackPromise(fixture.lock().acquire())
    await fixture.clock.advance(leaseTime + 5_000)
    expect(waiter.value).toMatchObject({ held: true })
    expect(subscriber.checks).toBe(0)
  }
})

it('a waiter does not check the subscriber connection if release messages arrive', async () => {
  const fixture = runtimeFixture()
  const subscriber = countChecks(fixture, false)
  for (const waitsMs of [0, 10, 7_000]) {
    const lease = await lockInOtherProcess(fixture).acquire()
    const waiter = trackPromise(fixture.lock().using(() => undefined))
    await fixture.clock.advance(waitsMs)
    await lease.release()
    await fixture.clock.advance(5_000)
    expect(waiter).toHaveProperty('value')
  }
  expect(subscriber.checks).toBe(0)
})

it('a mutex waiter does not check the subscriber connection, because other libraries release a mutex without publishing a message', async () => {
  const fixture = runtimeFixture()
  const subscriber = countChecks(fixture, true)
  const target = { type: 'mutex', name: 'm', displayName: 'm' } as const
  const other = new Runtime(new MemoryEngine(fixture.store), resolveHoldfastOptions({ clock: fixture.clock }))
  const lease = await new PlainLeaseLock(other, target, false).acquire()
  const waiter = trackPromise(new PlainLeaseLock(fixture.runtime, target, false).acquire())
  await fixture.clock.advance(1_000)
  await lease.release()
  await fixture.clock.advance(1_000)
  expect(waiter.value).toMatchObject({ held: true })
  expect(subscriber.checks).toBe(0)
})
