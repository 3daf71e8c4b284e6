/** Which timers keep the process alive while the store does not answer, and its client holds no socket open. */
import { describe, expect, test, vi } from 'vitest'
import { runOnce } from '../../../src/jobs/once.js'
import type { Clock } from '../../../src/util/clock.js'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
  type RuntimeFixture,
} from '../../support/intercepting-engine.js'

const JOB = { type: 'lock', name: 'job', displayName: 'job' } as const
const OUTAGES = { silent: neverReply, refusing: () => unavailable('unknown') }

/** Returns the pending timers that would keep the process alive. */
function trackTimers(clock: Clock): ReadonlySet<unknown> {
  const referenced = new Set<unknown>()
  const setTimer = clock.setTimer.bind(clock)
  vi.spyOn(clock, 'setTimer').mockImplementation((callback, delayMs, keepAlive) => {
    const setReferenced = (on: boolean): unknown => (on ? referenced.add(timer) : referenced.delete(timer))
    const ending = (action: () => void) => () => {
      setReferenced(false)
      action()
    }
    const timer = setTimer(ending(callback), delayMs, keepAlive)
    setReferenced(keepAlive)
    return { cancel: ending(() => timer.cancel()), keepAlive: setReferenced }
  })
  return referenced
}

async function duringOutage(failingOp: string, outage: Interceptor) {
  const fixture = runtimeFixture()
  const referenced = trackTimers(fixture.clock)
  const lease = await fixture.lock().acquire()
  fixture.engine.interceptor = (operation, run, delivery) =>
    operation.op.startsWith(failingOp) ? outage(operation, run, delivery) : run()
  return { ...fixture, lease, referenced }
}

type Start = (context: Awaited<ReturnType<typeof duringOutage>>) => Promise<unknown>
const once = ({ runtime }: RuntimeFixture) => runOnce(runtime, JOB, { options: { at: 1 }, callback: () => 0 })

describe.each(Object.entries(OUTAGES))('with a %s store', (_, outage) => {
  test.for<[string, string, Start]>([
    ['tryAcquire()', 'lock.acquire', ({ lock }) => lock('other').tryAcquire()],
    ['release()', 'lock.release', ({ lease }) => lease.release()],
    ['detach()', 'lock.transfer', ({ lease }) => lease.detach({ leaseTime: 1_000 })],
    ['isLocked()', 'lock.inspect', ({ lock }) => lock().isLocked()],
    ['once()', 'tick.claim', once],
    ['once()', 'lock.acquire', once],
  ])('%s keeps the process alive during %s, and what it leaves behind does not', async ([, op, start]) => {
    const context = await duringOutage(op, outage)
    const { clock, referenced } = context
    const call = trackPromise(start(context))
    await clock.advance(0)
    while (!call.settled) {
      expect(referenced.size).toBeGreaterThan(0)
      await clock.advance(100)
    }
    for (let i = 0; i < 50; i++) {
      expect(referenced.size).toBe(0)
      await clock.advance(100)
    }
  })

  test('renewals do not keep the process alive', async () => {
    const { clock, referenced, lease } = await duringOutage('lock.renew', outage)
    while (lease.held) {
      expect(referenced.size).toBe(0)
      await clock.advance(500)
    }
  })
})

test.each(['granted', 'aborted'])('a wait keeps the process alive only until it is %s', async (end) => {
  const fixture = runtimeFixture()
  const referenced = trackTimers(fixture.clock)
  const lease = await lockInOtherProcess(fixture).acquire()
  const controller = new AbortController()
  const call = trackPromise(fixture.lock().acquire({ signal: controller.signal }))
  await fixture.clock.advance(100)
  expect(referenced.size).toBeGreaterThan(0)
  if (end === 'granted') await lease.release()
  else controller.abort()
  await fixture.clock.advance(0)
  expect([call.settled, referenced.size]).toEqual([true, 0])
})
