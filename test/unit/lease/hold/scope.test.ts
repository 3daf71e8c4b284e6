/** What the async tree remembers of its leases, and what it says about them. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterEach, expect, it } from 'vitest'
import type { HeldLease, Lease } from '../../../../src/lease/hold/lease.js'
import { holdsRead, Scope } from '../../../../src/lease/hold/scope.js'
import { MemoryEngine } from '../../../../src/stores/memory/engine.js'
import { Runtime } from '../../../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.js'
import { resolveHoldfastOptions } from '../../../../src/options/options.js'
import { elsewhere, stage, watched, type Stage } from '../../../support/staged-engine.js'

const warnings: string[] = []
const onWarning = (warning: Error & { code?: string }): void => {
  warnings.push(warning.code ?? warning.name)
}
process.on('warning', onWarning)
afterEach(() => {
  warnings.length = 0
})

/** Only who reads leaves notes in the path. */
const reader = ({ runtime }: Stage, name = 'x'): PlainLeaseLock =>
  new PlainLeaseLock(runtime, { type: 'read', name, displayName: name }, true)

it('who does not read leaves nothing in the async contexts of the process', async () => {
  const scene = stage()
  await scene.lock().acquire()
  await scene.lock('other').tryAcquire()
  expect(scene.runtime.scope.current).toBeUndefined()
})

it('the path of a loop of failing attempts does not grow', async () => {
  const scene = stage()
  const stranger = new Runtime(new MemoryEngine(scene.store), resolveHoldfastOptions({ clock: scene.clock }))
  await new PlainLeaseLock(stranger, { type: 'write', name: 'x', displayName: 'x' }, true).acquire()
  for (let i = 0; i < 30; i++) {
    expect(await reader(scene).tryAcquire()).toBeNull()
    await reader(scene)
      .tryAcquire({ signal: AbortSignal.abort() })
      .catch(() => undefined)
    await scene.clock.advance(2)
  }
  expect(steps(scene.runtime.scope)).toBeGreaterThan(0)
  expect(steps(scene.runtime.scope)).toBeLessThan(20)
})

it('the path of a walk hand over hand does not grow', async () => {
  const scene = stage()
  const window: Lease[] = []
  for (let i = 0; i < 60; i++) {
    if (window.length === 3) await window.shift()?.release()
    window.push(await reader(scene, `step ${i}`).acquire())
    await scene.clock.advance(2)
  }
  expect(steps(scene.runtime.scope)).toBeLessThan(30)
})

it('a call that waits for a bare lease of its own process is told so, once', async () => {
  const scene = stage({ lockWatchdogTimeout: 3_000 })
  const diagnoses: string[] = []
  const hear = (event: unknown): void => {
    diagnoses.push((event as { kind: string }).kind)
  }
  subscribe('holdfast:diagnosis', hear)
  const lease = await scene.lock().acquire()
  await scene.clock.advance(2)
  const call = watched(scene.lock().acquire())
  await scene.clock.advance(20_000)
  unsubscribe('holdfast:diagnosis', hear)
  expect(diagnoses).toEqual(['self-wait'])
  expect(warnings).toEqual(['HOLDFAST_SELF_WAIT'])
  await lease.release()
  await scene.clock.advance(10)
  expect(call.settled).toBe(true)
})

it('a call that goes on to wait for somebody else is not warned about', async () => {
  const scene = stage({ lockWatchdogTimeout: 3_000 })
  const lease = await scene.lock().acquire()
  await scene.clock.advance(2)
  const call = watched(scene.lock().acquire())
  scene.clock.block(1)
  await lease.release()
  await elsewhere(scene).acquire()
  await scene.clock.advance(4_000)
  expect(call.settled).toBe(false)
  expect(warnings).toEqual([])
})

it('using tells of a loss once, by its error', async () => {
  const scene = stage({ lockWatchdogTimeout: 3_000 })
  const using = scene.lock().using(() => {
    scene.clock.block(4_000)
    return 'value'
  })
  await expect(using).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', value: 'value' })
  await scene.clock.advance(1)
  expect(warnings).toEqual([])
})

it('a lost lease that nobody looked at is warned about once', async () => {
  const scene = stage({ lockWatchdogTimeout: 3_000 })
  await scene.lock().acquire({ leaseTime: 1_000 })
  await scene.clock.advance(5_000)
  expect(warnings).toEqual(['HOLDFAST_LEASE_LOST'])
})

it('a read costs the same however many its flow has: the path is not walked each time', () => {
  const cost = (live: number): number => {
    const scope = new Scope()
    let looks = 0
    const lease = {
      get live() {
        looks += 1
        return true
      },
    } as unknown as HeldLease
    for (let i = 0; i < live; i++) {
      const step = scope.trackRead({ type: 'read', name: `x${i}`, displayName: 'x' })
      if (step !== undefined) step.lease = lease
    }
    expect(holdsRead(scope.current, { type: 'write', name: 'x0', displayName: 'x' })).toBe(true)
    scope.close()
    return looks / live
  }
  expect(cost(10_000)).toBeLessThan(5)
})

function steps(scope: Scope): number {
  let count = 0
  for (let step = scope.current?.reads; step !== undefined; step = step.previous) count += 1
  return count
}

it('a loss inside lease.run is warned about when nobody looks: run itself does not tell', async () => {
  const scene = stage()
  const lease = await scene.lock().acquire({ leaseTime: 1_000 })
  expect(await lease.run(() => scene.clock.advance(2_000).then(() => 'done'))).toBe('done')
  await new Promise(setImmediate)
  expect(warnings).toEqual(['HOLDFAST_LEASE_LOST'])
})
