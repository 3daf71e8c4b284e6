import { expect, test } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.js'
import { MemoryStore } from '../../../../../src/stores/memory/store.js'
import { FREE } from '../../../../../src/engine/model/state.js'
import type { Lease } from '../../../../../src/index.js'
import { Runtime } from '../../../../../src/lease/runtime.js'
import { RedLockImpl, createQuorumLock } from '../../../../../src/locks/red-lock.js'
import { resolveHoldfastOptions } from '../../../../../src/options/options.js'
import { StagedEngine, type Direction } from '../../../../support/staged-engine.js'

const WATCHDOG_MS = 3_000
const PERIOD_MS = WATCHDOG_MS / 3
const SILENT_MS = 500

/** A red lock that is held on three staged engines. */
async function held() {
  const clock = new ManualClock()
  const stores = [0, 1, 2].map(() => new MemoryStore(clock))
  const engines = stores.map((store) => new StagedEngine(store))
  const options = { clock, lockWatchdogTimeout: WATCHDOG_MS, commandTimeout: SILENT_MS }
  const runtimes = engines.map((engine) => new Runtime(engine, resolveHoldfastOptions(options)))
  const [first] = runtimes
  if (first === undefined) throw new Error('there is no engine')
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const members = runtimes.map((runtime) => ({ runtime, target }))
  const lease: Lease = await new RedLockImpl(first, createQuorumLock('x', members, {})).acquire()
  await clock.advance(0)
  const lose = (place: number): void => stores[place]?.write('x', FREE)
  const taken = () => stores.map((store) => store.read('x').value !== undefined)
  const direct = (place: number, direction: Direction): void => {
    const engine = engines[place]
    if (engine !== undefined) engine.direction = direction
  }
  return { clock, lease, lose, taken, direct }
}

const GONE = [false, false, false]

test('a vote that is being taken when the lease is released is given back', async () => {
  const { clock, lease, lose, taken, direct } = await held()
  let answer = (): void => undefined
  const answered = new Promise<void>((resolve) => {
    answer = resolve
  })
  direct(1, async ({ op }, run) => {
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

test('a vote that may have been taken without an answer is given back with the others', async () => {
  const { clock, lease, lose, taken, direct } = await held()
  direct(1, async ({ op }, run, delivery) => {
    delivery.sends += 1
    const reply = await run()
    return op === 'lock.acquire' ? new Promise(() => undefined) : reply
  })
  lose(1)
  // The command has been given up by then.
  await clock.advance(PERIOD_MS + SILENT_MS + 100)
  expect(taken()).toEqual([true, true, true])
  expect(await lease.release()).toBe('released')
  await clock.advance(0)
  expect(taken()).toEqual(GONE)
})

test('a vote that another attempt has in passing is asked for again soon', async () => {
  const { clock, lease, lose, taken, direct } = await held()
  let tries = 0
  direct(1, ({ op }, run) => {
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

test('votes that were lost together are a loss, also where it is noticed of one after the other', async () => {
  const { clock, lease, lose, taken, direct } = await held()
  const { signal } = lease
  let late = true
  direct(1, async ({ op }, run) => {
    const wasLate = late
    late &&= op !== 'lock.renew'
    const reply = await run()
    // The first renewal is answered when the other server's vote could be there again.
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

test('a lease with a lease time is not made longer by a vote that is taken again', async () => {
  const { clock, lease, lose, taken } = await held()
  await lease.extend(10_000)
  lose(2)
  await lease.extend(10_000)
  await clock.advance(10)
  expect(taken()).toEqual([true, true, true])
  await clock.advance(10_000)
  expect(taken()).toEqual(GONE)
  expect(lease.held).toBe(false)
})
