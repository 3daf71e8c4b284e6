/** What engines may do that are not Redis: the runtime needs no change for them. */
import { describe, expect, test } from 'vitest'
import type { Subscription } from '../../../src/engine/engine.js'
import type { Operation } from '../../../src/engine/operations.js'
import { MultiLockImpl } from '../../../src/locks/multi-lock.js'
import { collectEvents } from '../../contract/events.js'
import { elsewhere, stage, watched, type StagedEngine } from '../../support/staged-engine.js'

describe('an engine that gives less time than it is asked for', () => {
  test('is believed for that time only, and renews in a third of it', async () => {
    const { clock, engine, lock } = stage()
    engine.direction = async (operation, run) => {
      const reply = await run()
      const limited = operation.op === 'lock.acquire' || operation.op === 'lock.renew'
      return limited ? { ...(reply as object), grantedTtlMs: 6_000 } : reply
    }
    const lease = await lock().acquire()
    expect(lease.remaining).toBeLessThan(6_000)
    engine.asked.length = 0
    await clock.advance(6_500)
    expect(engine.asked.filter(({ op }) => op === 'lock.renew').length).toBe(3)
    expect(lease.held).toBe(true)
  })

  const LONG = { leaseTime: 60_000 }
  const limit = (engine: StagedEngine, op: Operation['op']): void => {
    engine.direction = async (operation, run) => {
      const reply = (await run()) as object
      return operation.op === op ? { ...reply, grantedTtlMs: 6_000 } : reply
    }
  }

  test('is believed when a lease is entered once more', async () => {
    const { engine, lock } = stage()
    const outer = await lock().acquire({ leaseTime: 5_000 })
    limit(engine, 'lock.acquire')
    const inner = await outer.run(() => lock().acquire(LONG))
    expect([outer.remaining, inner.remaining].map((ms) => ms > 5_000 && ms < 6_000)).toEqual([true, true])
  })

  test('is believed when a lock is handed on', async () => {
    const { clock, engine, lock } = stage()
    limit(engine, 'lock.pass')
    const holder = await lock().acquire(LONG)
    const waiter = watched(lock().acquire(LONG))
    await clock.advance(0)
    await holder.release()
    await clock.advance(0)
    expect(engine.asked.some(({ op }) => op === 'lock.pass')).toBe(true)
    expect(waiter.value?.remaining).toBeLessThan(6_000)
  })

  test('is believed of several locks', async () => {
    const { engine, lock, runtime } = stage()
    limit(engine, 'multi.acquire')
    const lease = await new MultiLockImpl(runtime, [lock('a'), lock('b')]).acquire(LONG)
    expect(lease.remaining).toBeLessThan(6_000)
  })
})

test('the deadline counts from the write that proves the grant, not from the look before it', async () => {
  const { clock, engine, lock } = stage()
  engine.direction = async (operation, run, delivery) => {
    if (operation.op !== 'lock.acquire') return run()
    // A look that takes its time, and the write behind it.
    await new Promise<void>((resolve) => clock.setTimer(resolve, 1_000))
    const reply = await run()
    delivery.firstSentAtMs = clock.now()
    return reply
  }
  const lease = watched(lock().acquire({ leaseTime: 5_000 }))
  await clock.advance(1_000)
  expect(lease.value?.remaining).toBeGreaterThan(4_900)
})

describe('an engine that has a queue for every lock', () => {
  const queued = (head: string) =>
    ({ outcome: 'queued', untilMs: 9_000, ttlMs: 9_000, holder: 'other:1', head, headMs: 0 }) as const

  test('wakes its waiter by a message, as soon as it is its turn', async () => {
    const scene = stage()
    const { clock, engine, lock } = scene
    const holder = await elsewhere(scene).acquire()
    engine.direction = async (operation, run) => {
      const reply = (await run()) as { outcome: string }
      return operation.op === 'lock.acquire' && reply.outcome === 'busy' ? queued(operation.owner) : reply
    }
    const waiter = watched(lock().acquire())
    await clock.advance(100)
    expect(waiter.settled).toBe(false)
    await holder.release()
    await clock.advance(0)
    expect(waiter.value).toMatchObject({ held: true })
  })

  test('takes the place back of a call that gives up, and nobody is told of an unknown outcome', async () => {
    const { clock, engine, lock } = stage()
    const diagnoses = collectEvents('holdfast:diagnosis', 'x')
    engine.direction = async (operation, run, delivery) => {
      if (operation.op !== 'lock.acquire') return run()
      delivery.atMostOnce = true
      return queued(operation.owner)
    }
    const waiter = watched(lock().tryAcquire({ waitTime: 1_000 }))
    await clock.advance(1_100)
    expect(waiter.value).toBeNull()
    const owner = engine.asked.map((asked) => (asked.op === 'lock.acquire' ? asked.owner : undefined))[0]
    expect(engine.asked.at(-1)).toMatchObject({ op: 'lock.release', owner, tombstoneMs: 0 })
    expect(diagnoses.map(({ kind }) => kind)).toEqual([])
  })
})

test('an engine whose session is over ends all holds at once, and before they would be looked at', async () => {
  const { engine, lock } = stage()
  const lost = new Set<() => void>()
  Object.assign(engine, {
    onSessionLost: (listener: () => void) => {
      lost.add(listener)
      return () => lost.delete(listener)
    },
  })
  const leases = await Promise.all(['a', 'b', 'c'].map((name) => lock(name).acquire()))
  const signals = leases.map(({ signal }) => signal)
  for (const tell of lost) tell()
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true])
  expect(signals.map(({ reason }) => (reason as { reason: string }).reason)).toEqual(Array(3).fill('expired'))
})

test('an engine without messages is asked again and again, and that is no trouble', async () => {
  const scene = stage()
  const { clock, engine, lock } = scene
  const diagnoses = collectEvents('holdfast:diagnosis', 'x')
  const deaf = (): Subscription => ({
    live: Promise.resolve(false),
    silent: true,
    close: () => undefined,
  })
  Object.assign(engine, { subscribe: deaf })
  const holder = await elsewhere(scene).acquire()
  const waiter = watched(lock().acquire())
  await clock.advance(5_000)
  await holder.release()
  await clock.advance(700)
  expect(waiter.value).toMatchObject({ held: true })
  expect(diagnoses).toEqual([])
})
