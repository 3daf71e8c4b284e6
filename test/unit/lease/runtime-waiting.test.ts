/** How the callers in one process wait for a lock. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, it } from 'vitest'
import { UnavailableError } from '../../../src/errors.js'
import { elsewhere, silence, stage, watched, type Stage } from '../../support/staged-engine.js'
import { callFields } from '../../contract/event-fields.js'

it("a series of short-lived waiters still acquires the lock when its holder's lease expires", async () => {
  const fixture = stage()
  await elsewhere(fixture).acquire({ leaseTime: 2_000 })
  const lock = fixture.lock()
  const calls: ReturnType<typeof watched>[] = []
  for (let i = 0; i < 10; i++) {
    calls.push(watched(lock.tryAcquire({ waitTime: 900 })))
    await fixture.clock.advance(400)
  }
  expect(calls.some((call) => call.value != null)).toBe(true)
})

it("aborting a sleeping waiter rejects with the signal's reason, even if that is not an Error", async () => {
  const fixture = stage()
  await elsewhere(fixture).acquire()
  const controller = new AbortController()
  const call = watched(fixture.lock().acquire({ signal: controller.signal }))
  await fixture.clock.advance(100)
  controller.abort('enough')
  await fixture.clock.advance(0)
  expect(call.error).toBe('enough')
})

it('all waiters without a waitTime reject with UnavailableError after unavailableAfter', async () => {
  const fixture = stage({ unavailableAfter: 5_000, commandTimeout: 1_000 })
  fixture.engine.direction = silence
  const calls = Array.from({ length: 20 }, () => watched(fixture.lock().acquire()))
  await fixture.clock.advance(8_000)
  expect(calls.filter((call) => call.error instanceof UnavailableError)).toHaveLength(20)
})

it('a waiter that arrives during an outage retries for the full unavailableAfter', async () => {
  const fixture = stage({ unavailableAfter: 5_000, commandTimeout: 1_000 })
  fixture.engine.direction = silence
  const first = watched(fixture.lock().acquire())
  await fixture.clock.advance(4_000)
  const second = watched(fixture.lock().acquire())
  await fixture.clock.advance(3_500)
  expect([first.settled, second.settled]).toEqual([true, false])
  await fixture.clock.advance(4_000)
  expect(second.error).toBeInstanceOf(UnavailableError)
})

it('tryAcquire() returns null, not an error, if waitTime ends during an attempt', async () => {
  const fixture = stage()
  const lease = await fixture.lock().acquire()
  const head = watched(fixture.lock().tryAcquire({ waitTime: 500 }))
  const next = watched(fixture.lock().tryAcquire({ waitTime: 1_000 }))
  await fixture.clock.advance(990)
  fixture.engine.direction = async ({ op }, run) => {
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

it('publishes holdfast:acquire:wait once for each waiting call', async () => {
  const fixture = stage()
  const events: unknown[] = []
  const listener = (event: unknown): unknown => events.push(event)
  subscribe('holdfast:acquire:wait', listener)
  const lease = await fixture.lock().acquire()
  const calls = [watched(fixture.lock().tryAcquire({ waitTime: 100 })), watched(fixture.lock().acquire())]
  await fixture.clock.advance(20_000)
  unsubscribe('holdfast:acquire:wait', listener)
  expect(events).toEqual([
    { ...callFields('x'), holder: undefined, holderTtl: undefined },
    { ...callFields('x'), holder: lease.owner, holderTtl: 30_000 },
  ])
  expect(calls.map((call) => call.settled)).toEqual([true, false])
})

function delay({ clock }: Stage, ms: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(resolve, ms))
}

it.each([0, 3_000])(
  'rejects with UnavailableError after three grants that expire before they arrive (waitTime %i)',
  async (waitTime) => {
    const fixture = stage()
    fixture.engine.direction = async (_operation, run) => {
      const reply = await run()
      await delay(fixture, 2)
      return reply
    }
    const call = watched(fixture.lock().tryAcquire({ leaseTime: 2, waitTime }))
    await fixture.clock.advance(3_200)
    expect(call).toMatchObject({ settled: true, error: { code: 'HOLDFAST_UNAVAILABLE' } })
    expect(fixture.engine.asked.filter(({ op }) => op === 'lock.acquire').length).toBe(3)
    expect(fixture.runtime.stats()).toEqual({ held: 0, waiting: 0, contests: 0, pending: 0, compensating: 0 })
  },
)
