import { expect, it, vi } from 'vitest'
import {
  lockInOtherProcess,
  noConnection,
  runtimeFixture,
  trackPromise,
} from '../../../support/intercepting-engine.ts'
import { createFixture, read, write } from './reserver-fixture.ts'

it('a lock waiter does not miss a release message that arrives during an attempt', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock } = fixture
  const lease = await lockInOtherProcess(fixture).acquire()
  const waiter = trackPromise(lock().acquire())
  await clock.advance(0)
  // The next attempt is executed while the lock is held, but its answer is late.
  let answer = (): void => undefined
  engine.interceptor = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await new Promise<void>((resolve) => (answer = resolve))
    return reply
  }
  await clock.advance(5_000)
  expect(waiter.settled).toBe(false)
  await lease.release()
  engine.interceptor = (_operation, run) => run()
  answer()
  await clock.advance(0)
  expect(waiter.value).toMatchObject({ held: true })
})

it("only the first waiter in a process's lock queue polls, however many callers wait", async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock, runtime } = fixture
  const lease = await lockInOtherProcess(fixture).acquire()
  const waiters = Array.from({ length: 500 }, () => trackPromise(lock().using(() => undefined)))
  await clock.advance(60_000)
  // One attempt, another after subscribing, then one every five seconds.
  expect(engine.requests.length).toBeLessThan(20)
  expect(runtime.stats()).toMatchObject({ waiting: 500, queues: 1 })
  await lease.release()
  await clock.advance(0)
  expect(waiters.every(({ settled }) => settled)).toBe(true)
  expect(runtime.stats()).toEqual({ held: 0, waiting: 0, queues: 0, pending: 0, compensating: 0 })
})

it('a waiter backs off if the lock keeps outliving its reported TTL', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock, store } = fixture
  await lockInOtherProcess(fixture).acquire({ leaseTime: 1_000 })
  const waiter = trackPromise(lock().acquire())
  await clock.advance(990)
  // Simulates a stopped server clock: the key always has one millisecond left.
  const frozen = store.read('x')
  engine.interceptor = (_operation, run) => {
    store.write('x', { ...frozen, expiresAtMs: clock.now() + 1 })
    return run()
  }
  engine.requests.length = 0
  await clock.advance(60_000)
  expect(waiter.settled).toBe(false)
  expect(engine.requests.length).toBeLessThan(40)
})

it('the second waiter takes over if the first waiter aborts during an attempt', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, lock } = fixture
  const holder = await lockInOtherProcess(fixture).acquire()
  const abort = new AbortController()
  const first = trackPromise(lock().acquire({ signal: abort.signal }))
  const second = trackPromise(lock().acquire())
  await clock.advance(100)
  engine.interceptor = (operation, run) => (operation.op === 'lock.acquire' ? noConnection() : run())
  await holder.release()
  await clock.advance(0)
  engine.interceptor = (_operation, run) => run()
  abort.abort(new Error('gone'))
  await clock.advance(0)
  expect(first.error).toMatchObject({ message: 'gone' })
  expect(second.value).toMatchObject({ held: true })
})

it('a pollInterval applies until the last waiter that set it has left', async () => {
  const fixture = runtimeFixture()
  await lockInOtherProcess(fixture).acquire()
  trackPromise(fixture.lock().acquire())
  for (const waitTime of [1_000, 2_000, 3_000])
    trackPromise(fixture.lock().acquire({ waitTime, pollInterval: 100 }))
  const attemptsIn = async (ms: number) => {
    fixture.engine.requests.length = 0
    await fixture.clock.advance(ms)
    return fixture.engine.requests.length
  }
  await attemptsIn(2_050)
  expect(await attemptsIn(900)).toBe(9)
  await attemptsIn(200)
  expect(await attemptsIn(2_000)).toBe(0)
})

it('a waiter keeps the default pollInterval behind one with a longer interval', async () => {
  const fixture = runtimeFixture()
  await lockInOtherProcess(fixture).acquire({ leaseTime: 600_000 })
  for (const pollInterval of [60_000, undefined]) {
    trackPromise(fixture.lock().acquire({ pollInterval }))
    await fixture.clock.advance(1_000)
  }
  fixture.engine.requests.length = 0
  await fixture.clock.advance(15_000)
  expect(fixture.engine.requests).toHaveLength(3)
})

it('a timeout names the local caller that has just acquired the lock', async () => {
  const fixture = runtimeFixture()
  const lease = await lockInOtherProcess(fixture).acquire()
  const first = fixture.lock().acquire()
  const second = trackPromise(fixture.lock().acquire({ waitTime: 500 }))
  await fixture.clock.advance(10)
  await lease.release()
  await fixture.clock.advance(500)
  expect(second.error).toMatchObject({ holder: (await first).owner })
})

it('the readers that have queued behind a writer acquire together', async () => {
  const fixture = createFixture()
  const writer = await fixture.inUnrelatedContext(() => write(fixture.start().holdfast))
  const { holdfast } = fixture.start(10)
  const readers = Array.from({ length: 10 }, () => fixture.inUnrelatedContext(() => read(holdfast)))
  await fixture.clock.advance(200)
  await writer.release()
  expect(await fixture.timeToSettle(Promise.all(readers), 400)).toBeLessThan(40)
})

it('a reader sends nothing while a writer of its process holds readers back', async () => {
  const fixture = createFixture()
  await fixture.inUnrelatedContext(() => read(fixture.start().holdfast))
  const { engine, holdfast } = fixture.start()
  trackPromise(write(holdfast))
  await fixture.clock.advance(100)
  const reader = trackPromise(fixture.inUnrelatedContext(() => read(holdfast)))
  await fixture.clock.advance(100)
  expect(reader.settled).toBe(false)
  expect(engine.requests.map(({ op }) => op)).not.toContain('read.acquire')
})

it('a lock is released, and not handed off, to a member of a multi-lock', async () => {
  const fixture = createFixture()
  const { engine, holdfast } = fixture.start()
  const lease = await fixture.inUnrelatedContext(() => holdfast.lock('x').acquire())
  const waiter = trackPromise(holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire())
  await fixture.clock.advance(5)
  engine.requests.length = 0
  await lease.release()
  await fixture.clock.advance(0)
  expect(engine.requests[0]?.op).toBe('lock.release')
  expect(waiter.value).toMatchObject({ held: true })
})

it('local hand-offs start no timer for each caller', async () => {
  const { clock, lock } = runtimeFixture()
  const holder = await lock().acquire()
  const calls = Array.from({ length: 50 }, () =>
    lock().using(() => new Promise((resolve) => setImmediate(resolve))),
  )
  await clock.advance(0)
  const setTimer = vi.spyOn(clock, 'setTimer')
  await Promise.all([holder.release(), ...calls])
  expect(setTimer.mock.calls.length).toBeLessThan(10)
})
