import { expect, it } from 'vitest'
import {
  lockInOtherProcess,
  noConnection,
  runtimeFixture,
  trackPromise,
} from '../../../support/intercepting-engine.js'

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
