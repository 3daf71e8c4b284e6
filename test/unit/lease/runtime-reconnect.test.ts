/** What the watchdog does after a reconnect. */
import { expect, it } from 'vitest'
import { lockInOtherProcess, runtimeFixture, type RuntimeFixture } from '../../support/intercepting-engine.ts'

function reconnect({ engine }: RuntimeFixture): void {
  for (const listener of engine.reconnectListeners) listener()
}

function renewals({ engine }: RuntimeFixture): number {
  return engine.requests.filter(({ op }) => op === 'lock.renew').length
}

it('a reconnect renews all leases immediately, and aborts a lease whose lock no longer exists', async () => {
  const fixture = runtimeFixture()
  const [kept, gone] = [await fixture.lock('kept').acquire(), await fixture.lock().acquire()]
  await lockInOtherProcess(fixture).forceRelease()
  reconnect(fixture)
  await fixture.clock.advance(2)
  expect([kept.held, gone.held]).toEqual([true, false])
  expect(gone.signal.reason).toMatchObject({ reason: 'stolen' })
})

it('repeated reconnects trigger at most one renewal per second, and the last reconnect still triggers a renewal', async () => {
  const fixture = runtimeFixture()
  await fixture.lock().acquire()
  for (let times = 0; times < 50; times++) {
    reconnect(fixture)
    await fixture.clock.advance(50)
  }
  expect(renewals(fixture)).toBeGreaterThanOrEqual(3)
  expect(renewals(fixture)).toBeLessThanOrEqual(4)
  const before = renewals(fixture)
  reconnect(fixture)
  await fixture.clock.advance(1_000)
  expect(renewals(fixture)).toBe(before + 1)
})

it('the runtime listens for reconnects only from the first lease until it closes', async () => {
  const fixture = runtimeFixture()
  expect(fixture.engine.reconnectListeners.size).toBe(0)
  const lease = await fixture.lock().acquire()
  expect(fixture.engine.reconnectListeners.size).toBe(1)
  await lease.release()
  await fixture.runtime.close(0)
  expect(fixture.engine.reconnectListeners.size).toBe(0)
})
