/** Callers in one process that queue for a lock. */
import { expect, it } from 'vitest'
import {
  newDelivery,
  type WakeNotification,
  type Subscription,
  type Topic,
} from '../../../../src/engine/engine.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
} from '../../../support/intercepting-engine.ts'

it('a lock queue polls at the shortest pollInterval of its waiters when messages are lost', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock } = fixture
  const subscribe = engine.subscribe.bind(engine)
  let dropsMessages = false
  engine.subscribe = (topic: Topic, listener: (notification: WakeNotification) => void): Subscription =>
    subscribe(topic, (notification) => {
      if (!dropsMessages) listener(notification)
    })
  const held = await lockInOtherProcess(fixture).acquire()
  const first = trackPromise(lock().acquire())
  await clock.advance(1)
  const second = trackPromise(lock().tryAcquire({ waitTime: 3_000, pollInterval: 100 }))
  await clock.advance(100)
  dropsMessages = true
  await held.release()
  await clock.advance(200)
  await (first.value as { release(): Promise<unknown> } | undefined)?.release()
  await clock.advance(200)
  expect(second.value).toMatchObject({ held: true })
})

it('acquire() on a silent server fails within unavailableAfter plus one commandTimeout', async () => {
  for (let times = 0; times < 20; times++) {
    const { clock, engine, lock } = runtimeFixture({ commandTimeout: 500, unavailableAfter: 10_000 })
    engine.interceptor = neverReply
    const call = trackPromise(lock().acquire())
    await clock.advance(10_501)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  }
})

it('short calls on a free fair lock skip a dead waiter together', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const fair = new PlainLeaseLock(runtime, { type: 'fair', name: 'x', displayName: 'x' }, true)
  const holder = await fair.acquire()
  const deadWaiter = { name: 'x', owner: 'dead:1', leaseMs: 30_000, waitMs: 300_000, pollMs: 5_000 }
  await engine.execute({ op: 'fair.acquire', ...deadWaiter, join: true, wasQueued: false }, newDelivery())
  await holder.release()
  const outcomes = []
  for (let second = 0; second < 7; second++) {
    const call = trackPromise(fair.tryUsing({ waitTime: 300 }, () => undefined))
    await clock.advance(1_000)
    outcomes.push(call.value?.acquired)
  }
  expect([outcomes[0], outcomes.at(-1)]).toEqual([false, true])
})
