import { describe, expect, test } from 'vitest'
import { ManualClock, type Clock, type Timer } from '../../../../src/util/clock.ts'
import { newDelivery, type WakeNotification } from '../../../../src/engine/engine.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { MemoryStore, sharedStore } from '../../../../src/stores/memory/store.ts'
import type { Operation } from '../../../../src/engine/operations.ts'

const A = 'client:1'
const B = 'client:2'

const make = () => {
  const clock = new ManualClock()
  const store = new MemoryStore(clock)
  const engine = new MemoryEngine(store)
  return {
    clock,
    store,
    run: <O extends Operation>(operation: O) => engine.execute(operation, newDelivery()),
    engine,
  }
}
const acquire = (name: string, owner = A, leaseMs = 5_000) =>
  ({ op: 'lock.acquire', name, owner, count: 1, leaseMs }) as const
const release = (name: string, owner = A, tombstoneMs = 0) =>
  ({ op: 'lock.release', name, owner, keepMs: 0, tombstoneMs }) as const

describe('MemoryStore', () => {
  test('removes the entry for a lock name once the entry holds no state', async () => {
    const { store, run } = make()
    await run(acquire('a'))
    await run(acquire('b'))
    expect(store.size).toBe(2)
    await run(release('a'))
    expect(store.size).toBe(1)
    await run({ op: 'lock.inspect', name: 'never used' })
    expect(store.size).toBe(1)
  })

  test('sweeps expired locks and tombstones even if nothing reads them', async () => {
    const { clock, store, run } = make()
    for (let i = 0; i < 100; i++) await run(acquire(`lock ${i}`, A, 1_000))
    await run(release('other', A, 25_000))
    await clock.advance(20_000)
    expect(store.size).toBe(1)
    await clock.advance(20_000)
    expect(store.size).toBe(0)
    expect(clock.pendingTimers).toBe(0)
  })

  test('has no timer while empty, and otherwise has a timer that does not keep the process alive', async () => {
    const timers: boolean[] = []
    const clock: Clock = {
      now: () => 0,
      wall: () => 0,
      uptime: () => 0,
      setTimer: (_callback, _delayMs, keepAlive): Timer => {
        timers.push(keepAlive)
        return { cancel: () => undefined, keepAlive: () => undefined }
      },
    }
    const engine = new MemoryEngine(new MemoryStore(clock))
    await engine.execute({ op: 'lock.inspect', name: 'a' }, newDelivery())
    expect(timers).toEqual([])
    for (const name of ['a', 'b', 'c']) await engine.execute(acquire(name), newDelivery())
    expect(timers).toEqual([false])
  })

  test('is private by default, and shared by name through sharedStore()', async () => {
    const clock = new ManualClock()
    const name = crypto.randomUUID()
    const store = sharedStore(name, clock)
    expect(sharedStore(name, clock)).toBe(store)
    expect(sharedStore(`${name} 2`, clock)).not.toBe(store)
    const [one, two] = [new MemoryEngine(store), new MemoryEngine(sharedStore(name, clock))]
    await one.execute(acquire('a'), newDelivery())
    expect(await two.execute(acquire('a', B), newDelivery())).toMatchObject({ outcome: 'busy', holder: A })
    expect(await make().run(acquire('a', B))).toEqual({ outcome: 'granted' })
  })

  test('is registered globally, so that two copies of the package share it', () => {
    const name = crypto.randomUUID()
    const store = sharedStore(name, undefined)
    const registry = Reflect.get(globalThis, Symbol.for('holdfast.memory-stores')) as ReadonlyMap<
      string,
      unknown
    >
    expect(registry.get(name)).toMatchObject({ store })
  })
})

describe('MemoryEngine operations', () => {
  test("expire keys according to the store's clock", async () => {
    const { clock, run } = make()
    await run(acquire('a'))
    await clock.advance(4_999)
    expect(await run(acquire('a', B))).toEqual({ outcome: 'busy', ttlMs: 1, holder: A })
    await clock.advance(1)
    expect(await run(acquire('a', B))).toEqual({ outcome: 'granted' })
  })

  test('renew many names at once, and return the results in order', async () => {
    const { run, store, clock } = make()
    await run(acquire('a'))
    await run(acquire('b', B))
    const holds = ['a', 'b', 'c', 'a'].map((name) => ({ name, owner: A }))
    expect(await run({ op: 'lock.renew', ttlMs: 9_000, holds })).toEqual({
      results: ['renewed', 'taken', 'gone', 'renewed'],
    })
    expect([store.read('a').expiresAtMs, store.read('b').expiresAtMs]).toEqual([9_000, 5_000])
    expect(clock.now()).toBe(0)
  })

  test('treat a lock as wrong-type data for a mutex of the same name, and leave the lock intact', async () => {
    const { run } = make()
    await run(acquire('a'))
    expect(await run({ op: 'mutex.acquire', name: 'a', owner: B, leaseMs: 1 })).toEqual({
      outcome: 'wrongType',
    })
    expect(await run({ op: 'mutex.release', name: 'a', owner: A, keepMs: 0, tombstoneMs: 0 })).toEqual({
      outcome: 'wrongType',
    })
    expect(await run({ op: 'mutex.renew', ttlMs: 1, holds: [{ name: 'a', owner: A }] })).toEqual({
      results: ['taken'],
    })
    expect(await run({ op: 'lock.leave', name: 'a', owner: A, count: 1 })).toEqual({ outcome: 'kept' })
  })

  test('record their send count and send times in the Delivery object', async () => {
    const { engine, clock } = make()
    const delivery = newDelivery()
    clock.block(7)
    await engine.execute(acquire('a'), delivery)
    expect(delivery).toMatchObject({ sends: 1, firstSentAtMs: 7, lastSentAtMs: 7, atMostOnce: true })
    clock.block(5)
    await engine.execute(acquire('a'), delivery)
    expect(delivery).toMatchObject({ sends: 2, firstSentAtMs: 7, lastSentAtMs: 12, atMostOnce: false })
  })
})

describe('MemoryEngine messages', () => {
  test('reach every listener for that lock type and name, asynchronously', async () => {
    const { engine, run } = make()
    const received: string[] = []
    const listen = (family: 'lock' | 'mutex', name: string) =>
      engine.subscribe({ family, name }, (notification: WakeNotification) =>
        received.push(`${family} ${name} ${notification}`),
      )
    const subscriptions = [
      listen('lock', 'a'),
      listen('lock', 'a'),
      listen('mutex', 'a'),
      listen('lock', 'b'),
    ]
    expect(await Promise.all(subscriptions.map(({ live }) => live))).toEqual([true, true, true, true])
    await run(acquire('a'))
    const released = run(release('a'))
    expect(received).toEqual([])
    await released
    expect(received).toEqual(['lock a one', 'lock a one'])
  })

  test('do not reach a closed subscription, which may be closed twice', async () => {
    const { engine, run } = make()
    const received: WakeNotification[] = []
    const subscription = engine.subscribe({ family: 'lock', name: 'a' }, (notification) =>
      received.push(notification),
    )
    const other = engine.subscribe({ family: 'lock', name: 'a' }, () => undefined)
    subscription.close()
    subscription.close()
    await run(acquire('a'))
    await run(release('a'))
    other.close()
    await run(acquire('a'))
    await run(release('a'))
    expect(received).toEqual([])
  })

  test('are published on a release, a release with minHold and a forced release, but not on expiry or when nothing changed', async () => {
    const { engine, clock, run } = make()
    const received: WakeNotification[] = []
    engine.subscribe({ family: 'lock', name: 'a' }, (notification) => received.push(notification))
    await run(acquire('a'))
    await run({ ...release('a'), keepMs: 100 })
    expect(received.splice(0)).toEqual(['one'])
    await clock.advance(100)
    await run(release('a'))
    expect(received).toEqual([])
    await run(acquire('a'))
    await run({ op: 'lock.force', name: 'a', owners: [B] })
    expect(received).toEqual([])
    await run({ op: 'lock.force', name: 'a', owners: [A] })
    expect(received).toEqual(['one'])
  })
})
