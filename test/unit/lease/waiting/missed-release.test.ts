/** When a waiter has the link for messages tested: only if one should have come. */
import { expect, it } from 'vitest'
import { Runtime } from '../../../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.js'
import { MemoryEngine } from '../../../../src/stores/memory/engine.js'
import { resolveHoldfastOptions } from '../../../../src/options/options.js'
import { elsewhere, stage, watched, type Stage } from '../../../support/staged-engine.js'

/** Counts how often the link is tested; `deaf`: it is up, and nothing arrives. */
function listen({ engine }: Stage, deaf: boolean): { tests: number } {
  const count = { tests: 0 }
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = (topic, listener) => ({
    ...subscribe(topic, deaf ? () => undefined : listener),
    check: () => {
      count.tests += 1
      return Promise.resolve(true)
    },
  })
  return count
}

it('a release that no message told of has the link tested', async () => {
  const scene = stage()
  const link = listen(scene, true)
  const lease = await elsewhere(scene).acquire()
  const waiter = watched(scene.lock().acquire())
  await scene.clock.advance(6_000)
  expect(link.tests).toBe(0)
  await lease.release()
  await scene.clock.advance(5_000)
  expect(waiter.value).toMatchObject({ held: true })
  expect(link.tests).toBe(1)
})

it('so does another process that has the lock by then', async () => {
  const scene = stage()
  const link = listen(scene, true)
  const lease = await elsewhere(scene).acquire()
  const waiter = watched(scene.lock().acquire())
  await scene.clock.advance(1_000)
  await lease.release()
  await elsewhere(scene).acquire()
  await scene.clock.advance(5_000)
  expect(waiter.settled).toBe(false)
  expect(link.tests).toBe(1)
  await scene.clock.advance(20_000)
  expect(link.tests).toBe(1)
})

it('a holder that died is no reason, however long its TTL', async () => {
  for (const leaseTime of [300, 4_999, 5_000, 5_001, 12_345]) {
    const scene = stage()
    const link = listen(scene, true)
    await elsewhere(scene).acquire({ leaseTime })
    const waiter = watched(scene.lock().acquire())
    await scene.clock.advance(leaseTime + 5_000)
    expect(waiter.value).toMatchObject({ held: true })
    expect(link.tests).toBe(0)
  }
})

it('releases that are told are none, nor is what happens while nobody listens', async () => {
  const scene = stage()
  const link = listen(scene, false)
  for (const waitsMs of [0, 10, 7_000]) {
    const lease = await elsewhere(scene).acquire()
    const waiter = watched(scene.lock().using(() => undefined))
    await scene.clock.advance(waitsMs)
    await lease.release()
    await scene.clock.advance(5_000)
    expect(waiter.settled).toBe(true)
  }
  expect(link.tests).toBe(0)
})

it('a mutex may be held by programs that tell nobody', async () => {
  const scene = stage()
  const link = listen(scene, true)
  const target = { type: 'mutex', name: 'm', displayName: 'm' } as const
  const other = new Runtime(new MemoryEngine(scene.store), resolveHoldfastOptions({ clock: scene.clock }))
  const lease = await new PlainLeaseLock(other, target, false).acquire()
  const waiter = watched(new PlainLeaseLock(scene.runtime, target, false).acquire())
  await scene.clock.advance(1_000)
  await lease.release()
  await scene.clock.advance(1_000)
  expect(waiter.value).toMatchObject({ held: true })
  expect(link.tests).toBe(0)
})
