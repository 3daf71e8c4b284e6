/** Whether renewals and waits keep the process alive. faults/every-call.test.ts covers the calls during an outage. */
import { expect, test } from 'vitest'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../support/intercepting-engine.ts'
import { KeepAliveClock } from '../../support/keep-alive-clock.ts'

const OUTAGES = { silent: neverReply, refusing: () => unavailable('unknown') }

test.each(Object.entries(OUTAGES))(
  'renewals on a %s store do not keep the process alive',
  async (_, outage) => {
    const clock = new KeepAliveClock()
    const { engine, lock } = runtimeFixture({ clock })
    const lease = await lock().acquire()
    engine.interceptor = outage
    while (lease.held) {
      expect(clock.referenced.size).toBe(0)
      await clock.advance(500)
    }
  },
)

test.each(['granted', 'aborted'])('a wait keeps the process alive only until it is %s', async (end) => {
  const clock = new KeepAliveClock()
  const { referenced } = clock
  const fixture = runtimeFixture({ clock })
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
