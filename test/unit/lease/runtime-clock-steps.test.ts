/** Wall clocks that are set while a lock is held: what they put in doubt, for how long, and how that is told. */
import { expect, it } from 'vitest'
import { elsewhere, stage, type Stage } from '../../support/staged-engine.js'

/** A stage whose wall clock can be set, which no other clock hears of. */
function settable(): Stage & { readonly set: (aheadMs: number) => void } {
  const scene = stage()
  const { clock } = scene
  const wall = clock.wall.bind(clock)
  let ahead = 0
  clock.wall = () => wall() + ahead
  return { ...scene, set: (aheadMs) => (ahead = aheadMs) }
}

function renewals({ engine }: Stage): number {
  return engine.asked.filter(({ op }) => op === 'lock.renew').length
}

it('a step that leaves enough of the lease takes nothing away, at no time', async () => {
  const scene = settable()
  const lease = await scene.lock().acquire()
  scene.set(500)
  lease.assertHeld()
  expect(lease.remaining).toBe(30_000 - 302 - 500)
  await scene.clock.advance(1)
  lease.assertHeld()
  expect(lease.remaining).toBe(30_000 - 302 - 1)
})

it('a step sets off the renewal that confirms, without anybody asking, once', async () => {
  const scene = settable()
  const lease = await scene.lock().acquire()
  const timed = await scene.lock('timed').acquire({ leaseTime: 60_000 })
  await scene.clock.advance(100)
  // More than is left of any lease: it may as well have been the machine that stood still.
  scene.set(3_600_000)
  await scene.clock.advance(1_000)
  expect(renewals(scene)).toBe(2)
  lease.assertHeld()
  timed.assertHeld()
  await scene.clock.advance(5_000)
  expect(renewals(scene)).toBe(2)
})

it('a doubt is told as one, and not as a loss', async () => {
  const scene = settable()
  const lease = await scene.lock().acquire()
  scene.set(3_600_000)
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
  await scene.clock.advance(1)
  lease.assertHeld()
})

it('a renewal that was under way when the clock was set is followed by another one', async () => {
  const scene = settable()
  const lease = await scene.lock().acquire()
  scene.engine.direction = async (_operation, run) => {
    const reply = await run()
    await new Promise<void>((resolve) => scene.clock.setTimer(resolve, 50))
    return reply
  }
  await scene.clock.advance(10_010)
  scene.set(3_600_000)
  expect(lease.held).toBe(false)
  await scene.clock.advance(100)
  expect(lease.held).toBe(true)
})

it('a step that tells of lost time ends a lease that is over', async () => {
  const scene = settable()
  const lease = await scene.lock().acquire()
  await elsewhere(scene).forceRelease()
  scene.set(60_000)
  expect(lease.held).toBe(false)
  await scene.clock.advance(1)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})
