import { describe, expect, it, vi } from 'vitest'
import type { Operation } from '../../../src/engine/operations.js'
import { EngineError } from '../../../src/engine/engine.js'
import { ReplicationError, UnavailableError } from '../../../src/errors.js'
import { MemoryEngine } from '../../../src/stores/memory/engine.js'
import { Runtime } from '../../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../../src/locks/single-lock.js'
import { MultiLockImpl, type MultiLock } from '../../../src/locks/multi-lock.js'
import { resolveHoldfastOptions } from '../../../src/options/options.js'
import { SemaphoreImpl } from '../../../src/synchronizers/semaphore/semaphore.js'
import {
  elsewhere,
  silence,
  stage,
  watched,
  type Direction,
  type Stage,
} from '../../support/staged-engine.js'

const LIMITS = { unavailableAfter: 5_000, commandTimeout: 1_000 }

function both(scene: Stage, names: readonly string[] = ['x', 'y']): MultiLock {
  return new MultiLockImpl(
    scene.runtime,
    names.map((name) => scene.lock(name)),
  )
}

/** Another process on the same server. */
function processOf(scene: Stage): Runtime {
  return new Runtime(new MemoryEngine(scene.store), resolveHoldfastOptions({ clock: scene.clock }))
}

function lockOf(runtime: Runtime, name: string): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type: 'lock', name, displayName: name }, true)
}

it('tells every caller without a time limit when the server was away long enough', async () => {
  const scene = stage(LIMITS)
  scene.engine.direction = silence
  const calls = Array.from({ length: 20 }, () => watched(both(scene).acquire()))
  await scene.clock.advance(8_000)
  expect(calls.filter((call) => call.error instanceof UnavailableError)).toHaveLength(20)
})

it('a newcomer tries for the whole of unavailableAfter, whatever came before it', async () => {
  const scene = stage(LIMITS)
  scene.engine.direction = silence
  const first = watched(both(scene).acquire())
  await scene.clock.advance(4_000)
  const second = watched(both(scene, ['y', 'z']).acquire())
  await scene.clock.advance(3_500)
  expect([first.settled, second.settled]).toEqual([true, false])
  await scene.clock.advance(4_000)
  expect(second.error).toBeInstanceOf(UnavailableError)
})

it.each([700, 3_000])(
  'who had no turn within %i ms does not take a silent server for a busy lock',
  async (waitTime) => {
    const scene = stage(LIMITS)
    scene.engine.direction = silence
    const calls = Array.from({ length: 3 }, () => watched(both(scene).tryAcquire({ waitTime })))
    await scene.clock.advance(waitTime + 100)
    for (const call of calls) expect(call.error).toBeInstanceOf(UnavailableError)
  },
)

it('who had no turn does not take a busy lock for a silent server', async () => {
  const scene = stage(LIMITS)
  const held = await scene.lock('y').acquire()
  const calls = Array.from({ length: 3 }, () => watched(both(scene).tryAcquire({ waitTime: 700 })))
  await scene.clock.advance(800)
  for (const call of calls) expect(call).toEqual({ settled: true, value: null })
  await held.release()
})

it('a server that refuses for good is not asked again', async () => {
  const scene = stage(LIMITS)
  const refusal = new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' })
  const isAcquire = ({ op }: Operation): boolean => op.endsWith('.acquire')
  scene.engine.direction = (operation, run) => (isAcquire(operation) ? Promise.reject(refusal) : run())
  const fair = new PlainLeaseLock(scene.runtime, { type: 'fair', name: 'y', displayName: 'y' }, true)
  const call = watched(new MultiLockImpl(scene.runtime, [scene.lock('x'), fair]).acquire())
  await scene.clock.advance(10)
  expect(call.error).toBeInstanceOf(UnavailableError)
})

it('a last attempt that the end of waitTime cuts short does not count as trouble', async () => {
  const scene = stage(LIMITS)
  const held = await elsewhere(scene).acquire()
  const call = watched(both(scene).tryAcquire({ waitTime: 400 }))
  scene.engine.direction = silentAfterFirst('multi.acquire', (run) => run())
  await scene.clock.advance(500)
  expect(call).toEqual({ settled: true, value: null })
  await held.release()
})

describe('a last attempt that was cut short does not hide that replicas were missing', () => {
  const shortfall = { acks: 0, wanted: 1 }
  const missing = new EngineError('too few', { kind: 'unavailable', outcome: 'unknown', shortfall })

  it('from who wants several locks', async () => {
    const scene = stage(LIMITS)
    scene.engine.direction = silentAfterFirst('multi.acquire', () => Promise.reject(missing))
    const call = watched(both(scene).acquire({ waitTime: 800 }))
    await scene.clock.advance(900)
    expect(call.error).toBeInstanceOf(ReplicationError)
  })

  it('from who wants bare permits', async () => {
    const scene = stage(LIMITS)
    scene.engine.direction = silentAfterFirst('semaphore.acquire', () => Promise.reject(missing))
    const semaphore = new SemaphoreImpl(scene.runtime, { name: 's', displayName: 's' }, { permits: 1 })
    const call = watched(semaphore.acquire({ waitTime: 800 }))
    await scene.clock.advance(900)
    expect(call.error).toBeInstanceOf(ReplicationError)
  })
})

/** The first operation of this kind, and all others, are answered. */
function silentAfterFirst(
  op: Operation['op'],
  answer: (run: () => Promise<unknown>) => Promise<unknown>,
): Direction {
  let count = 0
  return (operation, run, delivery) => {
    if (operation.op === op) count += 1
    return operation.op === op && count > 1 ? silence(operation, run, delivery) : answer(run)
  }
}

it('keeps what it has taken for a lease time while it waits for the rest', async () => {
  const random = vi.spyOn(Math, 'random').mockReturnValue(0.999)
  const scene = stage()
  const locks = new MultiLockImpl(
    scene.runtime,
    ['a', 'b', 'c'].map((name) => scene.lock(name)),
  )
  const theirs = processOf(scene)
  const other = (name: string) => lockOf(theirs, name)
  const last = await other('c').acquire()
  const call = watched(locks.acquire({ leaseTime: 1_000 }))
  // The time that each round gives to a lock has grown.
  await scene.clock.advance(20_000)
  const middle = await other('b').acquire()
  await last.release()
  await scene.clock.advance(200)
  for (let i = 0; i < 7; i++) {
    await scene.clock.advance(200)
    expect([await other('a').isLocked(), await other('c').isLocked()]).toEqual([true, true])
  }
  await middle.release()
  await scene.clock.advance(100)
  expect(call.value).toMatchObject({ held: true })
  random.mockRestore()
})

describe('while one lock is held for long, those who want both leave the other free', () => {
  it('though each has found it taken by another of them', async () => {
    const scene = stage()
    const first = await scene.lock('x').acquire()
    const second = await scene.lock('y').acquire()
    const calls = Array.from({ length: 3 }, () => {
      const runtime = processOf(scene)
      return watched(
        new MultiLockImpl(runtime, [lockOf(runtime, 'x'), lockOf(runtime, 'y')]).using(() => 'done'),
      )
    })
    await scene.clock.advance(20_000)
    await first.release()
    // Each takes it once, and so learns of the second.
    await scene.clock.advance(10_000)
    for (let i = 0; i < 40; i++) {
      await scene.clock.advance(500)
      expect(await scene.lock('x').isLocked()).toBe(false)
    }
    await second.release()
    await scene.clock.advance(10_000)
    expect(calls.map(({ value }) => value)).toEqual(['done', 'done', 'done'])
  })

  it('though somebody takes it now and then', async () => {
    const scene = stage()
    await lockOf(processOf(scene), 'y').acquire()
    const call = watched(both(scene).acquire())
    const first = await lockOf(processOf(scene), 'x').acquire()
    await scene.clock.advance(20_000)
    await first.release()
    await scene.clock.advance(200)
    expect([await scene.lock('x').isLocked(), call.settled]).toEqual([false, false])
  })
})

it('an extension that one lock refuses leaves all of them alive', async () => {
  const scene = stage()
  const lease = await both(scene).acquire()
  let asked = 0
  scene.engine.direction = ({ op }, run) => (op === 'lock.renew' && ++asked === 1 ? refused() : run())
  await expect(lease.extend(5_000)).rejects.toBeInstanceOf(UnavailableError)
  await scene.clock.advance(90_000)
  expect(lease.held).toBe(true)
})

function refused(): Promise<never> {
  return Promise.reject(new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' }))
}

it('no transaction confirms what is over', async () => {
  const scene = stage()
  const lease = await both(scene).acquire({ maxHold: 1_000 })
  await scene.clock.advance(2_000)
  await expect(lease.confirm(() => Promise.resolve([]))).rejects.toMatchObject({ reason: 'max-hold' })
})
