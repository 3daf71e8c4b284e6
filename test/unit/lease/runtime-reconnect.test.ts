/** What the watchdog does when a link is back. */
import { expect, it } from 'vitest'
import { elsewhere, stage, type Stage } from '../../support/staged-engine.js'

function linkIsBack({ engine }: Stage): void {
  for (const listener of engine.linkListeners) listener()
}

function renewals({ engine }: Stage): number {
  return engine.asked.filter(({ op }) => op === 'lock.renew').length
}

it('all leases are confirmed at once, and one that is gone is told', async () => {
  const scene = stage()
  const [kept, gone] = [await scene.lock('kept').acquire(), await scene.lock().acquire()]
  await elsewhere(scene).forceRelease()
  linkIsBack(scene)
  await scene.clock.advance(2)
  expect([kept.held, gone.held]).toEqual([true, false])
  expect(gone.signal.reason).toMatchObject({ reason: 'stolen' })
})

it('a link that comes and goes costs no more than one renewal a second, and the last return counts', async () => {
  const scene = stage()
  await scene.lock().acquire()
  for (let times = 0; times < 50; times++) {
    linkIsBack(scene)
    await scene.clock.advance(50)
  }
  expect(renewals(scene)).toBeGreaterThanOrEqual(3)
  expect(renewals(scene)).toBeLessThanOrEqual(4)
  const before = renewals(scene)
  linkIsBack(scene)
  await scene.clock.advance(1_000)
  expect(renewals(scene)).toBe(before + 1)
})

it('nobody listens to links before there is a lease, nor after closing', async () => {
  const scene = stage()
  expect(scene.engine.linkListeners.size).toBe(0)
  const lease = await scene.lock().acquire()
  expect(scene.engine.linkListeners.size).toBe(1)
  await lease.release()
  await scene.runtime.close(0)
  expect(scene.engine.linkListeners.size).toBe(0)
})
