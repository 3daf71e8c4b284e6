/** Wall clock steps while a lock is held: when a lease is in doubt, for how long, and how that is reported. */
import { expect, it } from 'vitest'
import { lockInOtherProcess, runtimeFixture, type RuntimeFixture } from '../../support/intercepting-engine.ts'

/** Creates a fixture whose wall clock can be stepped without moving the other clocks. */
function withSteppableClock(): RuntimeFixture & { readonly stepWallClock: (aheadMs: number) => void } {
  const fixture = runtimeFixture()
  const { clock } = fixture
  const wall = clock.wall.bind(clock)
  let offsetMs = 0
  clock.wall = () => wall() + offsetMs
  return { ...fixture, stepWallClock: (aheadMs) => (offsetMs = aheadMs) }
}

function renewals({ engine }: RuntimeFixture): number {
  return engine.requests.filter(({ op }) => op === 'lock.renew').length
}

it('a lease stays held after a small jump of the system clock, and `remaining` is reduced only until the next renewal', async () => {
  const fixture = withSteppableClock()
  const lease = await fixture.lock().acquire()
  fixture.stepWallClock(500)
  lease.assertHeld()
  expect(lease.remaining).toBe(30_000 - 302 - 500)
  await fixture.clock.advance(1)
  lease.assertHeld()
  expect(lease.remaining).toBe(30_000 - 302 - 1)
})

it('a jump of the system clock triggers exactly one extra renewal for each lease', async () => {
  const fixture = withSteppableClock()
  const lease = await fixture.lock().acquire()
  const timed = await fixture.lock('timed').acquire({ leaseTime: 60_000 })
  await fixture.clock.advance(100)
  // The step exceeds the remaining time of both leases, and looks the same as a suspended machine.
  fixture.stepWallClock(3_600_000)
  await fixture.clock.advance(1_000)
  expect(renewals(fixture)).toBe(2)
  lease.assertHeld()
  timed.assertHeld()
  await fixture.clock.advance(5_000)
  expect(renewals(fixture)).toBe(2)
})

it("after a jump of the system clock, assertHeld() throws with reason 'unknown' until the lease is renewed, but the signal does not abort", async () => {
  const fixture = withSteppableClock()
  const lease = await fixture.lock().acquire()
  fixture.stepWallClock(3_600_000)
  expect(() => {
    lease.assertHeld()
  }).toThrow(
    expect.objectContaining({
      code: 'HOLDFAST_LEASE_LOST',
      reason: 'unknown',
      message: expect.stringMatching(
        /^The lease of 'x' is in doubt until the server has confirmed it/,
      ) as string,
    }) as Error,
  )
  expect([lease.held, lease.remaining, lease.signal.aborted]).toEqual([false, 0, false])
  await fixture.clock.advance(1)
  lease.assertHeld()
})

it('a lease is renewed again when the system clock jumps while a renewal is in flight', async () => {
  const fixture = withSteppableClock()
  const lease = await fixture.lock().acquire()
  fixture.engine.interceptor = async (_operation, run) => {
    const reply = await run()
    await new Promise<void>((resolve) => fixture.clock.setTimer(resolve, 50))
    return reply
  }
  await fixture.clock.advance(10_010)
  fixture.stepWallClock(3_600_000)
  expect(lease.held).toBe(false)
  await fixture.clock.advance(100)
  expect(lease.held).toBe(true)
})

it('the renewal that follows a jump of the system clock detects that the lock was force-released', async () => {
  const fixture = withSteppableClock()
  const lease = await fixture.lock().acquire()
  await lockInOtherProcess(fixture).forceRelease()
  fixture.stepWallClock(60_000)
  expect(lease.held).toBe(false)
  await fixture.clock.advance(1)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})
