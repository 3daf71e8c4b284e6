import { expect, test } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.ts'
import { MemoryStore } from '../../../../../src/stores/memory/store.ts'
import { FREE } from '../../../../../src/engine/model/state.ts'
import type { AcquireOptions, Lease } from '../../../../../src/index.ts'
import { Runtime } from '../../../../../src/lease/runtime.ts'
import { RedLockImpl, createQuorumLock } from '../../../../../src/locks/red-lock.ts'
import { resolveHoldfastOptions } from '../../../../../src/options/options.ts'
import { InterceptingEngine, type Interceptor } from '../../../../support/intercepting-engine.ts'

const WATCHDOG_MS = 3_000
const PERIOD_MS = WATCHDOG_MS / 3
const COMMAND_TIMEOUT_MS = 500

/** Acquires a red lock on three scripted engines. */
async function heldRedLock(acquireOptions?: AcquireOptions) {
  const clock = new ManualClock()
  const stores = [0, 1, 2].map(() => new MemoryStore(clock))
  const engines = stores.map((store) => new InterceptingEngine(store))
  const options = { clock, lockWatchdogTimeout: WATCHDOG_MS, commandTimeout: COMMAND_TIMEOUT_MS }
  const runtimes = engines.map((engine) => new Runtime(engine, resolveHoldfastOptions(options)))
  const [first] = runtimes
  if (first === undefined) throw new Error('there is no engine')
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const members = runtimes.map((runtime) => ({ runtime, target }))
  const red = new RedLockImpl(first, createQuorumLock('x', members, {}))
  const lease: Lease = await red.acquire(acquireOptions)
  await clock.advance(0)
  const lose = (index: number): void => stores[index]?.write('x', FREE)
  const taken = () => stores.map((store) => store.read('x').value !== undefined)
  const intercept = (index: number, direction: Interceptor): void => {
    const engine = engines[index]
    if (engine !== undefined) engine.interceptor = direction
  }
  return { clock, stores, red, lease, lose, taken, intercept }
}

const GONE = [false, false, false]

test('a red lock releases a member whose reacquisition was in flight during release()', async () => {
  const { clock, lease, lose, taken, intercept } = await heldRedLock()
  let answer = (): void => undefined
  const answered = new Promise<void>((resolve) => {
    answer = resolve
  })
  intercept(1, async ({ op }, run) => {
    const reply = await run()
    if (op === 'lock.acquire') await answered
    return reply
  })
  lose(1)
  await clock.advance(PERIOD_MS + 10)
  expect(taken()).toEqual([true, true, true])
  expect(await lease.release()).toBe('released')
  expect(taken()).toEqual([false, true, false])
  answer()
  await clock.advance(0)
  expect(taken()).toEqual(GONE)
})

test('a red lock releases a member whose reacquisition was never answered', async () => {
  const { clock, lease, lose, taken, intercept } = await heldRedLock()
  intercept(1, async ({ op }, run, delivery) => {
    delivery.sends += 1
    const reply = await run()
    return op === 'lock.acquire' ? new Promise(() => undefined) : reply
  })
  lose(1)
  // The command has timed out by then.
  await clock.advance(PERIOD_MS + COMMAND_TIMEOUT_MS + 100)
  expect(taken()).toEqual([true, true, true])
  expect(await lease.release()).toBe('released')
  await clock.advance(0)
  expect(taken()).toEqual(GONE)
})

test('a red lock retries a lost member promptly when that member was busy at the first attempt', async () => {
  const { clock, lease, lose, taken, intercept } = await heldRedLock()
  let tries = 0
  intercept(1, ({ op }, run) => {
    const isFirst = op === 'lock.acquire' && (tries += 1) === 1
    return isFirst ? Promise.resolve({ outcome: 'busy', ttlMs: 60_000, holder: 'other:1' }) : run()
  })
  lose(1)
  await clock.advance(PERIOD_MS + 10)
  expect([tries, ...taken()]).toEqual([1, true, false, true])
  await clock.advance(100)
  expect([tries, ...taken()]).toEqual([2, true, true, true])
  expect(await lease.release()).toBe('released')
})

test('a red lock is lost if a majority of its members is lost at once, even if the losses are detected one by one', async () => {
  const { clock, lease, lose, taken, intercept } = await heldRedLock()
  const { signal } = lease
  let late = true
  intercept(1, async ({ op }, run) => {
    const wasLate = late
    late &&= op !== 'lock.renew'
    const reply = await run()
    // Delays the first renewal reply until the other server's vote could have been reacquired.
    if (wasLate && !late) await new Promise<void>((resolve) => clock.setTimer(resolve, 500))
    return reply
  })
  lose(0)
  lose(1)
  await clock.advance(PERIOD_MS + 1_000)
  expect(signal.reason).toMatchObject({ reason: 'stolen', lock: 'x' })
  await lease.release()
  await clock.advance(0)
  expect(taken()).toEqual(GONE)
})

test("reacquiring a red lock member does not extend the red lock's lease", async () => {
  const { clock, lease, lose, taken } = await heldRedLock()
  await lease.extend(10_000)
  lose(2)
  await lease.extend(10_000)
  await clock.advance(10)
  expect(taken()).toEqual([true, true, true])
  await clock.advance(10_000)
  expect(taken()).toEqual(GONE)
  expect(lease.held).toBe(false)
})

test('a nested release leaves the outer lease its hold on a reacquired member', async () => {
  const { clock, stores, red, lease, lose, taken } = await heldRedLock()
  const nested = await red.acquire({ within: lease })
  lose(1)
  await clock.advance(2 * PERIOD_MS)
  expect(await nested.release()).toBe('still-held')
  expect(taken()).toEqual([true, true, true])
  expect(stores[1]?.read('x').value).toEqual(stores[0]?.read('x').value)
})

test("a nested lease counts no vote that its outer lease's late reacquisition releases", async () => {
  const { clock, red, lease, lose, taken, intercept } = await heldRedLock()
  const nested = await red.acquire({ within: lease })
  let isFirst = true
  intercept(1, async ({ op }, run) => {
    const reply = await run()
    if (op !== 'lock.acquire' || !isFirst) return reply
    isFirst = false
    await new Promise<void>((resolve) => clock.setTimer(resolve, 400))
    return reply
  })
  lose(1)
  await clock.advance(PERIOD_MS + 10)
  await lease.release()
  await clock.advance(PERIOD_MS - 20)
  expect([nested.held, ...taken()]).toEqual([true, true, true, true])
  await nested.release()
  await clock.advance(0)
  expect(taken()).toEqual(GONE)
})

test('a red lock with a fixed lease reacquires a lost member, and learns when it has lost the majority', async () => {
  const { clock, lease, lose, taken } = await heldRedLock({ leaseTime: 600_000 })
  const { signal } = lease
  lose(1)
  await clock.advance(PERIOD_MS + 10)
  expect(taken()).toEqual([true, true, true])
  lose(0)
  lose(2)
  await clock.advance(PERIOD_MS)
  expect(signal.reason).toMatchObject({ reason: 'stolen' })
})

test('a red lock stores its minHold on every member, also on one that it has reacquired', async () => {
  const { clock, stores, lose } = await heldRedLock({ minHold: 600_000 })
  lose(1)
  await clock.advance(PERIOD_MS + 10)
  expect(stores.map((store) => Math.round(store.read('x').expiresAtMs / 1_000))).toEqual([600, 600, 600])
})
