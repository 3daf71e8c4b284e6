/** How the callers in one process wait for a lock. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, it } from 'vitest'
import { UnavailableError } from '../../../src/errors.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'
import { callFields } from '../../contract/event-fields.ts'

it("a series of short waits acquires the lock when the holder's lease expires", async () => {
  const fixture = runtimeFixture()
  await lockInOtherProcess(fixture).acquire({ leaseTime: 2_000 })
  const lock = fixture.lock()
  const calls: ReturnType<typeof trackPromise>[] = []
  for (let i = 0; i < 10; i++) {
    calls.push(trackPromise(lock.tryAcquire({ waitTime: 900 })))
    await fixture.clock.advance(400)
  }
  expect(calls.some((call) => call.value != null)).toBe(true)
})

it("aborting a sleeping waiter rejects with the signal's reason, even if that is not an Error", async () => {
  const fixture = runtimeFixture()
  await lockInOtherProcess(fixture).acquire()
  const controller = new AbortController()
  const call = trackPromise(fixture.lock().acquire({ signal: controller.signal }))
  await fixture.clock.advance(100)
  controller.abort('enough')
  await fixture.clock.advance(0)
  expect(call.error).toBe('enough')
})

it('all waiters without a waitTime reject with UnavailableError after unavailableAfter', async () => {
  const fixture = runtimeFixture({ unavailableAfter: 5_000, commandTimeout: 1_000 })
  fixture.engine.interceptor = neverReply
  const calls = Array.from({ length: 20 }, () => trackPromise(fixture.lock().acquire()))
  await fixture.clock.advance(8_000)
  expect(calls.filter((call) => call.error instanceof UnavailableError)).toHaveLength(20)
})

it('a waiter that arrives during an outage retries for the full unavailableAfter', async () => {
  const fixture = runtimeFixture({ unavailableAfter: 5_000, commandTimeout: 1_000 })
  fixture.engine.interceptor = neverReply
  const first = trackPromise(fixture.lock().acquire())
  await fixture.clock.advance(4_000)
  const second = trackPromise(fixture.lock().acquire())
  await fixture.clock.advance(3_500)
  expect([first.settled, second.settled]).toEqual([true, false])
  await fixture.clock.advance(4_000)
  expect(second.error).toBeInstanceOf(UnavailableError)
})

it('tryAcquire() returns null, not an error, if waitTime ends during an attempt', async () => {
  const fixture = runtimeFixture()
  const lease = await fixture.lock().acquire()
  const head = trackPromise(fixture.lock().tryAcquire({ waitTime: 500 }))
  const next = trackPromise(fixture.lock().tryAcquire({ waitTime: 1_000 }))
  await fixture.clock.advance(990)
  fixture.engine.interceptor = async ({ op }, run) => {
    if (op === 'lock.acquire') await delay(fixture, 60)
    return run()
  }
  await lease.release()
  await fixture.clock.advance(100)
  expect([head, next]).toEqual([
    { settled: true, value: null },
    { settled: true, value: null },
  ])
})

it('each waiting call publishes holdfast:acquire:wait once', async () => {
  const fixture = runtimeFixture()
  const events: unknown[] = []
  const listener = (event: unknown): unknown => events.push(event)
  subscribe('holdfast:acquire:wait', listener)
  const lease = await fixture.lock().acquire()
  const calls = [
    trackPromise(fixture.lock().tryAcquire({ waitTime: 100 })),
    trackPromise(fixture.lock().acquire()),
  ]
  await fixture.clock.advance(20_000)
  unsubscribe('holdfast:acquire:wait', listener)
  expect(events).toEqual([
    { ...callFields('x'), holder: undefined, holderTtl: undefined },
    { ...callFields('x'), holder: lease.owner, holderTtl: 30_000 },
  ])
  expect(calls.map((call) => call.settled)).toEqual([true, false])
})

function delay({ clock }: RuntimeFixture, ms: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(resolve, ms))
}

it.each([0, 3_000])(
  'acquire() rejects with UnavailableError after three grants that expire before they arrive (waitTime %i)',
  async (waitTime) => {
    const fixture = runtimeFixture()
    fixture.engine.interceptor = async (_operation, run) => {
      const reply = await run()
      await delay(fixture, 2)
      return reply
    }
    const call = trackPromise(fixture.lock().tryAcquire({ leaseTime: 2, waitTime }))
    await fixture.clock.advance(3_200)
    expect(call).toMatchObject({ settled: true, error: { code: 'HOLDFAST_UNAVAILABLE' } })
    expect(fixture.engine.requests.filter(({ op }) => op === 'lock.acquire').length).toBe(3)
    expect(fixture.runtime.stats()).toEqual({ held: 0, waiting: 0, queues: 0, pending: 0, compensating: 0 })
  },
)
