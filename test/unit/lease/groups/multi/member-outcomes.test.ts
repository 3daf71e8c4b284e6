/** A multi-lock whose second member is on a slow or failed server. */
import { expect, it } from 'vitest'
import { UnavailableError } from '../../../../../src/errors.ts'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import type { HoldfastOptions } from '../../../../../src/options/options.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../../../support/intercepting-engine.ts'
import { interceptOnce, requestsOf } from '../../../../support/interceptors.ts'
import { lateGrants, quorumFixture, sleepOn } from '../../../../support/quorum-fixture.ts'

function setUp(options: HoldfastOptions = {}) {
  const limits = { commandTimeout: 1_000, unavailableAfter: 5_000, ...options }
  const near = runtimeFixture(limits)
  const far = runtimeFixture({ ...limits, clock: near.clock })
  const multi = (name = 'x') => new MultiLockImpl(near.runtime, [near.lock('a'), far.lock(name)])
  return { clock: near.clock, near, far, multi }
}

it('takes each free member once, although its reply outlasts the wait for a busy one', async () => {
  const { clock, near, far, multi } = setUp()
  near.engine.interceptor = far.engine.interceptor = lateGrants(clock)
  const call = trackPromise(multi().acquire())
  await clock.advance(1_200)
  expect(call.value?.held).toBe(true)
  expect([near, far].map(({ engine }) => engine.requests.length)).toEqual([1, 1])
})

it('gives the servers of a red lock among the members the same time', async () => {
  const { clock, engines, red } = quorumFixture({ separateServers: true })
  const { engine, lock, runtime } = runtimeFixture({ clock })
  for (const server of engines)
    server.interceptor = (_operation, run) => run().finally(() => sleepOn(clock, 200))
  const call = trackPromise(new MultiLockImpl(runtime, [lock('a'), red]).acquire())
  await clock.advance(200)
  expect(call.value?.held).toBe(true)
  expect(engine.requests).toHaveLength(1)
})

it.each([0, 10, 300, 3_000])(
  'tryAcquire() with a waitTime of %i ms rejects if a server is dead, and frees the rest',
  async (waitTime) => {
    for (const interceptor of [neverReply, () => unavailable('not-applied')]) {
      const { clock, near, far, multi } = setUp()
      far.engine.interceptor = interceptor
      // The second call knows of the outage.
      for (let i = 0; i < 2; i++) {
        const call = trackPromise(multi().tryAcquire({ waitTime }))
        await clock.advance(waitTime + 1_100)
        expect(call.error).toBeInstanceOf(UnavailableError)
        expect(await near.lock('a').isLocked()).toBe(false)
      }
    }
  },
)

it('tryAcquire() returns null if a busy member has left too little time for the next reply', async () => {
  const { clock, near, far, multi } = setUp()
  await near.lock('a').acquire({ leaseTime: 900 })
  far.engine.interceptor = lateGrants(clock)
  const call = trackPromise(multi().tryAcquire({ waitTime: 1_000 }))
  await clock.advance(1_100)
  expect(call).toEqual({ settled: true, value: null })
})

it('a silent server blocks the other member for one commandTimeout, however many callers need both', async () => {
  const { clock, near, far, multi } = setUp()
  far.engine.interceptor = neverReply
  const calls = Array.from({ length: 50 }, (_, i) => trackPromise(multi(`x${i}`).acquire()))
  await clock.advance(1_100)
  expect(await near.lock('a').isLocked()).toBe(false)
  await clock.advance(6_000)
  expect(calls.filter(({ error }) => error instanceof UnavailableError)).toHaveLength(50)
})

it.each([
  [0, 1_100],
  [1_500, 2_100],
])('unavailableAfter: %i counts from the first failed request', async (unavailableAfter, limitMs) => {
  const { clock, far, multi } = setUp({ unavailableAfter })
  far.engine.interceptor = neverReply
  const call = trackPromise(multi().acquire())
  await clock.advance(limitMs)
  expect(call.error).toBeInstanceOf(UnavailableError)
})

it('after a server has recovered, a call keeps its place, and later calls take each member once', async () => {
  const { clock, near, far, multi } = setUp()
  const holder = await lockInOtherProcess(far).acquire()
  interceptOnce(far.engine, 'lock.acquire', neverReply)
  const order: string[] = []
  void multi().using(() => order.push('multi-lock'))
  await clock.advance(2_000)
  void far.lock().using(() => order.push('lock'))
  await clock.advance(8_000)
  await holder.release()
  await clock.advance(0)
  expect(order).toEqual(['multi-lock', 'lock'])
  near.engine.requests.length = 0
  await multi().acquire()
  expect(requestsOf(near.engine, 'lock.acquire')).toHaveLength(1)
})
