/** The runtime supports engines that behave differently from Redis, without special cases. */
import { describe, expect, test } from 'vitest'
import type { Subscription } from '../../../src/engine/engine.ts'
import type { Operation } from '../../../src/engine/operations.ts'
import { MultiLockImpl } from '../../../src/locks/multi-lock.ts'
import { collectEvents } from '../../contract/events.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  type InterceptingEngine,
} from '../../support/intercepting-engine.ts'

describe('when the engine grants a shorter TTL than requested', () => {
  test('the lease uses the granted TTL and is renewed after each third of that TTL', async () => {
    const { clock, engine, lock } = runtimeFixture()
    engine.interceptor = async (operation, run) => {
      const reply = await run()
      const limited = operation.op === 'lock.acquire' || operation.op === 'lock.renew'
      return limited ? { ...(reply as object), grantedTtlMs: 6_000 } : reply
    }
    const lease = await lock().acquire()
    expect(lease.remaining).toBeLessThan(6_000)
    engine.requests.length = 0
    await clock.advance(6_500)
    expect(engine.requests.filter(({ op }) => op === 'lock.renew').length).toBe(3)
    expect(lease.held).toBe(true)
  })

  const LONG = { leaseTime: 60_000 }
  const capTtl = (engine: InterceptingEngine, op: Operation['op']): void => {
    engine.interceptor = async (operation, run) => {
      const reply = (await run()) as object
      return operation.op === op ? { ...reply, grantedTtlMs: 6_000 } : reply
    }
  }

  test('a re-entered lease uses the granted TTL', async () => {
    const { engine, lock } = runtimeFixture()
    const outer = await lock().acquire({ leaseTime: 5_000 })
    capTtl(engine, 'lock.acquire')
    const inner = await outer.run(() => lock().acquire(LONG))
    expect([outer.remaining, inner.remaining].map((ms) => ms > 5_000 && ms < 6_000)).toEqual([true, true])
  })

  test('a lease received by hand-off uses the granted TTL', async () => {
    const { clock, engine, lock } = runtimeFixture()
    capTtl(engine, 'lock.pass')
    const holder = await lock().acquire({ leaseTime: 5_000 })
    const waiter = trackPromise(lock().acquire(LONG))
    await clock.advance(0)
    await holder.release()
    await clock.advance(0)
    expect(engine.requests.some(({ op }) => op === 'lock.pass')).toBe(true)
    expect(waiter.value?.remaining).toBeLessThan(6_000)
  })

  test('a multi-lock lease uses the granted TTL', async () => {
    const { engine, lock, runtime } = runtimeFixture()
    capTtl(engine, 'multi.acquire')
    const lease = await new MultiLockImpl(runtime, [lock('a'), lock('b')]).acquire(LONG)
    expect(lease.remaining).toBeLessThan(6_000)
  })
})

test("a lease's duration is measured from the write that grants the lock, not from the read before that write", async () => {
  const { clock, engine, lock } = runtimeFixture()
  engine.interceptor = async (operation, run, delivery) => {
    if (operation.op !== 'lock.acquire') return run()
    // Simulate a slow read followed by the write.
    await new Promise<void>((resolve) => clock.setTimer(resolve, 1_000))
    const reply = await run()
    delivery.firstSentAtMs = clock.now()
    return reply
  }
  const lease = trackPromise(lock().acquire({ leaseTime: 5_000 }))
  await clock.advance(1_000)
  expect(lease.value?.remaining).toBeGreaterThan(4_900)
})

describe('when the engine keeps a server-side queue of waiters for every lock type', () => {
  const queued = (head: string) =>
    ({ outcome: 'queued', untilMs: 9_000, ttlMs: 9_000, holder: 'other:1', head, headMs: 0 }) as const

  test('a release message wakes the waiter at once', async () => {
    const fixture = runtimeFixture()
    const { clock, engine, lock } = fixture
    const holder = await lockInOtherProcess(fixture).acquire()
    engine.interceptor = async (operation, run) => {
      const reply = (await run()) as { outcome: string }
      return operation.op === 'lock.acquire' && reply.outcome === 'busy' ? queued(operation.owner) : reply
    }
    const waiter = trackPromise(lock().acquire())
    await clock.advance(100)
    expect(waiter.settled).toBe(false)
    await holder.release()
    await clock.advance(0)
    expect(waiter.value).toMatchObject({ held: true })
  })

  test('a call that times out removes its queue entry and publishes no diagnostic event', async () => {
    const { clock, engine, lock } = runtimeFixture()
    const diagnoses = collectEvents('holdfast:diagnosis', 'x')
    engine.interceptor = async (operation, run, delivery) => {
      if (operation.op !== 'lock.acquire') return run()
      delivery.atMostOnce = true
      return queued(operation.owner)
    }
    const waiter = trackPromise(lock().tryAcquire({ waitTime: 1_000 }))
    await clock.advance(1_100)
    expect(waiter.value).toBeNull()
    const owner = engine.requests.map((asked) => (asked.op === 'lock.acquire' ? asked.owner : undefined))[0]
    expect(engine.requests.at(-1)).toMatchObject({ op: 'lock.release', owner, tombstoneMs: 0 })
    expect(diagnoses.map(({ kind }) => kind)).toEqual([])
  })
})

test('all leases are aborted synchronously as expired when the engine loses its session with the server', async () => {
  const { engine, lock } = runtimeFixture()
  const listeners = new Set<() => void>()
  Object.assign(engine, {
    onSessionLost: (listener: () => void) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
  })
  const leases = await Promise.all(['a', 'b', 'c'].map((name) => lock(name).acquire()))
  const signals = leases.map(({ signal }) => signal)
  for (const notify of listeners) notify()
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true])
  expect(signals.map(({ reason }) => (reason as { reason: string }).reason)).toEqual(Array(3).fill('expired'))
})

test('a waiter polls without publishing a diagnostic event when the engine does not support release notifications', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock } = fixture
  const diagnoses = collectEvents('holdfast:diagnosis', 'x')
  const silentSubscription = (): Subscription => ({
    live: Promise.resolve(false),
    silent: true,
    close: () => undefined,
  })
  Object.assign(engine, { subscribe: silentSubscription })
  const holder = await lockInOtherProcess(fixture).acquire()
  const waiter = trackPromise(lock().acquire())
  await clock.advance(5_000)
  await holder.release()
  await clock.advance(700)
  expect(waiter.value).toMatchObject({ held: true })
  expect(diagnoses).toEqual([])
})
