import { describe, expect, it, vi } from 'vitest'
import type { Operation } from '../../../src/engine/operations.ts'
import { EngineError } from '../../../src/engine/engine.ts'
import { ReplicationError, UnavailableError } from '../../../src/errors.ts'
import { MemoryEngine } from '../../../src/stores/memory/engine.ts'
import { Runtime } from '../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../src/locks/single-lock.ts'
import { MultiLockImpl, type MultiLock } from '../../../src/locks/multi-lock.ts'
import { resolveHoldfastOptions } from '../../../src/options/options.ts'
import { SemaphoreImpl } from '../../../src/synchronizers/semaphore/semaphore.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  type Interceptor,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'

const LIMITS = { unavailableAfter: 5_000, commandTimeout: 1_000 }

function multiLockOf(fixture: RuntimeFixture, names: readonly string[] = ['x', 'y']): MultiLock {
  return new MultiLockImpl(
    fixture.runtime,
    names.map((name) => fixture.lock(name)),
  )
}

/** Another process on the same server. */
function otherProcess(fixture: RuntimeFixture): Runtime {
  return new Runtime(new MemoryEngine(fixture.store), resolveHoldfastOptions({ clock: fixture.clock }))
}

function lockOf(runtime: Runtime, name: string): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type: 'lock', name, displayName: name }, true)
}

it('all multi-lock waiters reject with UnavailableError once an outage has lasted for `unavailableAfter`', async () => {
  const fixture = runtimeFixture(LIMITS)
  fixture.engine.interceptor = neverReply
  const calls = Array.from({ length: 20 }, () => trackPromise(multiLockOf(fixture).acquire()))
  await fixture.clock.advance(8_000)
  expect(calls.filter((call) => call.error instanceof UnavailableError)).toHaveLength(20)
})

it('a multi-lock caller that arrives during an outage retries for the full unavailableAfter', async () => {
  const fixture = runtimeFixture(LIMITS)
  fixture.engine.interceptor = neverReply
  const first = trackPromise(multiLockOf(fixture).acquire())
  await fixture.clock.advance(4_000)
  const second = trackPromise(multiLockOf(fixture, ['y', 'z']).acquire())
  await fixture.clock.advance(3_500)
  expect([first.settled, second.settled]).toEqual([true, false])
  await fixture.clock.advance(4_000)
  expect(second.error).toBeInstanceOf(UnavailableError)
})

it.each([700, 3_000])(
  'queued multi-lock callers with a waitTime of %i ms report a silent server as unavailable, not busy',
  async (waitTime) => {
    const fixture = runtimeFixture(LIMITS)
    fixture.engine.interceptor = neverReply
    const calls = Array.from({ length: 3 }, () => trackPromise(multiLockOf(fixture).tryAcquire({ waitTime })))
    await fixture.clock.advance(waitTime + 100)
    for (const call of calls) expect(call.error).toBeInstanceOf(UnavailableError)
  },
)

it('queued multi-lock callers report a held lock as busy, not unavailable', async () => {
  const fixture = runtimeFixture(LIMITS)
  const held = await fixture.lock('y').acquire()
  const calls = Array.from({ length: 3 }, () =>
    trackPromise(multiLockOf(fixture).tryAcquire({ waitTime: 700 })),
  )
  await fixture.clock.advance(800)
  for (const call of calls) expect(call).toEqual({ settled: true, value: null })
  await held.release()
})

it('a multi-lock rejects immediately if the server refuses the command', async () => {
  const fixture = runtimeFixture(LIMITS)
  const refusal = new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' })
  const isAcquire = ({ op }: Operation): boolean => op.endsWith('.acquire')
  fixture.engine.interceptor = (operation, run) => (isAcquire(operation) ? Promise.reject(refusal) : run())
  const fair = new PlainLeaseLock(fixture.runtime, { type: 'fair', name: 'y', displayName: 'y' }, true)
  const call = trackPromise(new MultiLockImpl(fixture.runtime, [fixture.lock('x'), fair]).acquire())
  await fixture.clock.advance(10)
  expect(call.error).toBeInstanceOf(UnavailableError)
})

it('tryAcquire() on a multi-lock returns null instead of rejecting when waitTime ends during an attempt', async () => {
  const fixture = runtimeFixture(LIMITS)
  const held = await lockInOtherProcess(fixture).acquire()
  const call = trackPromise(multiLockOf(fixture).tryAcquire({ waitTime: 400 }))
  fixture.engine.interceptor = silentAfterFirst('multi.acquire', (run) => run())
  await fixture.clock.advance(500)
  expect(call).toEqual({ settled: true, value: null })
  await held.release()
})

describe('a call rejects with the ReplicationError of an earlier attempt when waitTime ends during its last attempt', () => {
  const shortfall = { acks: 0, required: 1 }
  const missing = new EngineError('too few', { kind: 'unavailable', outcome: 'unknown', shortfall })

  it('for a multi-lock', async () => {
    const fixture = runtimeFixture(LIMITS)
    fixture.engine.interceptor = silentAfterFirst('multi.acquire', () => Promise.reject(missing))
    const call = trackPromise(multiLockOf(fixture).acquire({ waitTime: 800 }))
    await fixture.clock.advance(900)
    expect(call.error).toBeInstanceOf(ReplicationError)
  })

  it('for a semaphore', async () => {
    const fixture = runtimeFixture(LIMITS)
    fixture.engine.interceptor = silentAfterFirst('semaphore.acquire', () => Promise.reject(missing))
    const semaphore = new SemaphoreImpl(fixture.runtime, { name: 's', displayName: 's' }, { permits: 1 })
    const call = trackPromise(semaphore.acquire({ waitTime: 800 }))
    await fixture.clock.advance(900)
    expect(call.error).toBeInstanceOf(ReplicationError)
  })
})

/** Passes the first `op` and all other operations to `answer`. Later `op` operations get no reply. */
function silentAfterFirst(
  op: Operation['op'],
  answer: (run: () => Promise<unknown>) => Promise<unknown>,
): Interceptor {
  let count = 0
  return (operation, run, delivery) => {
    if (operation.op === op) count += 1
    return operation.op === op && count > 1 ? neverReply(operation, run, delivery) : answer(run)
  }
}

it('a multi-lock with a leaseTime keeps its acquired members while it waits for the rest', async () => {
  const random = vi.spyOn(Math, 'random').mockReturnValue(0.999)
  const fixture = runtimeFixture()
  const locks = new MultiLockImpl(
    fixture.runtime,
    ['a', 'b', 'c'].map((name) => fixture.lock(name)),
  )
  const theirs = otherProcess(fixture)
  const other = (name: string) => lockOf(theirs, name)
  let blocker = await other('b').acquire()
  const call = trackPromise(locks.acquire({ leaseTime: 1_000 }))
  // Each retreat doubles the time that the call waits for a member.
  for (const name of 'cbcbcbc') {
    await fixture.clock.advance(1_000)
    const previous = blocker
    blocker = await other(name).acquire()
    await previous.release()
  }
  for (let i = 0; i < 7; i++) {
    await fixture.clock.advance(200)
    expect([await other('a').isLocked(), await other('b').isLocked()]).toEqual([true, true])
  }
  await blocker.release()
  await fixture.clock.advance(100)
  expect(call.value).toMatchObject({ held: true })
  random.mockRestore()
})

describe('multi-lock waiters do not keep acquiring a free member while another member stays held', () => {
  it('when several multi-lock waiters compete for the free member', async () => {
    const fixture = runtimeFixture()
    const first = await fixture.lock('x').acquire()
    const second = await fixture.lock('y').acquire()
    const calls = Array.from({ length: 3 }, () => {
      const runtime = otherProcess(fixture)
      return trackPromise(
        new MultiLockImpl(runtime, [lockOf(runtime, 'x'), lockOf(runtime, 'y')]).using(() => 'done'),
      )
    })
    await fixture.clock.advance(20_000)
    await first.release()
    // Each waiter acquires x once, and so learns that y is the blocker.
    await fixture.clock.advance(10_000)
    for (let i = 0; i < 40; i++) {
      await fixture.clock.advance(500)
      expect(await fixture.lock('x').isLocked()).toBe(false)
    }
    await second.release()
    await fixture.clock.advance(10_000)
    expect(calls.map(({ value }) => value)).toEqual(['done', 'done', 'done'])
  })

  it('when another process held the free member earlier in the wait', async () => {
    const fixture = runtimeFixture()
    await lockOf(otherProcess(fixture), 'y').acquire()
    const call = trackPromise(multiLockOf(fixture).acquire())
    const first = await lockOf(otherProcess(fixture), 'x').acquire()
    await fixture.clock.advance(20_000)
    await first.release()
    await fixture.clock.advance(200)
    expect([await fixture.lock('x').isLocked(), call.settled]).toEqual([false, false])
  })
})

it('a multi-lock stays held and renewed if one member refuses extend()', async () => {
  const fixture = runtimeFixture()
  const lease = await multiLockOf(fixture).acquire()
  let renewals = 0
  fixture.engine.interceptor = ({ op }, run) => (op === 'lock.renew' && ++renewals === 1 ? refused() : run())
  await expect(lease.extend(5_000)).rejects.toBeInstanceOf(UnavailableError)
  await fixture.clock.advance(90_000)
  expect(lease.held).toBe(true)
})

function refused(): Promise<never> {
  return Promise.reject(new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' }))
}

it('confirm() on a multi-lock lease rejects after maxHold', async () => {
  const fixture = runtimeFixture()
  const lease = await multiLockOf(fixture).acquire({ maxHold: 1_000 })
  await fixture.clock.advance(2_000)
  await expect(lease.confirm(() => Promise.resolve([]))).rejects.toMatchObject({ reason: 'max-hold' })
})
