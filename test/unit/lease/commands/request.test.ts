/** When a request that must be applied at most once is resent, and when it is undone. */
import { expect, it } from 'vitest'
import { RESEND_WINDOW_MS } from '../../../../src/lease/commands/request.ts'
import { SemaphoreImpl } from '../../../../src/synchronizers/semaphore/semaphore.ts'
import { EngineError } from '../../../../src/engine/engine.ts'
import { UnavailableError } from '../../../../src/errors.ts'
import { pause } from '../../../../src/util/clock.ts'
import {
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../../support/intercepting-engine.ts'
import { interceptOnce, replyWith, requestsOf } from '../../../support/interceptors.ts'

function setUp() {
  const fixture = runtimeFixture({ commandTimeout: 500 })
  return { ...fixture, seats: new SemaphoreImpl(fixture.runtime, { name: 'x', displayName: 'x' }, {}) }
}

it('a request is not resent after a delay so long that its idempotency record may have expired on the server', async () => {
  const { clock, engine, seats } = setUp()
  await seats.trySet(1)
  interceptOnce(engine, 'semaphore.add', (_, run) => run().then(() => unavailable('unknown')))
  const adding = trackPromise(seats.add(2))
  await clock.advance(0)
  clock.block(RESEND_WINDOW_MS)
  await clock.advance(0)
  expect(adding.error).toMatchObject({ outcome: 'unknown' })
  expect(String(adding.error)).toContain('too late to resend it safely')
  expect(requestsOf(engine, 'semaphore.add')).toHaveLength(1)
})

it("a request that never reached the server rejects with 'not-applied' and is not undone", async () => {
  const { clock, engine, runtime, seats } = setUp()
  engine.interceptor = () => unavailable('not-applied')
  const adding = trackPromise(seats.add(2))
  await clock.advance(1_000)
  expect(adding.error).toMatchObject({ outcome: 'not-applied' })
  expect(new Set(engine.requests.map(({ op }) => op))).toEqual(new Set(['semaphore.add']))
  expect(runtime.stats().compensating).toBe(0)
})

it('a request reports missing replicas, even if its last attempt only timed out', async () => {
  const { clock, engine, seats } = setUp()
  const details = { kind: 'unavailable', outcome: 'unknown', shortfall: { acks: 0, required: 1 } } as const
  const answers = [() => Promise.reject(new EngineError('No replica confirmed', details))]
  engine.interceptor = (...request) => (answers.shift() ?? neverReply)(...request)
  const adding = trackPromise(seats.add(2))
  await clock.advance(1_000)
  expect(requestsOf(engine, 'semaphore.add')).toHaveLength(2)
  expect(adding.error).toMatchObject({ code: 'HOLDFAST_REPLICATION', acks: 0, wanted: 1 })
})

it('semaphore.add() rejects with `not-applied` when the server replies that the request was already cancelled', async () => {
  const { engine, seats } = setUp()
  interceptOnce(engine, 'semaphore.add', replyWith({ outcome: 'dead' }))
  const adding = seats.add(2)
  await expect(adding).rejects.toBeInstanceOf(UnavailableError)
  await expect(adding).rejects.toMatchObject({ outcome: 'not-applied' })
})

it('an unanswered acquire is undone after an outage that outlasts the resend window', async () => {
  const { clock, engine, seats } = setUp()
  await seats.trySet(1)
  engine.interceptor = (operation, run, delivery) =>
    operation.op === 'semaphore.acquire'
      ? run().then(() => unavailable('unknown'))
      : neverReply(operation, run, delivery)
  const acquiring = trackPromise(seats.tryAcquire())
  await clock.advance(RESEND_WINDOW_MS + 10_000)
  expect(acquiring.error).toMatchObject({ outcome: 'unknown' })
  engine.interceptor = (_, run) => run()
  await clock.advance(5_000)
  expect(await seats.available()).toBe(1)
})

it('close() waits for a change that is in flight, and no longer', async () => {
  const { clock, engine, runtime, seats } = setUp()
  engine.interceptor = (_, run) => pause(clock, 100, false).then(run)
  void seats.add(2)
  const closing = trackPromise(runtime.close())
  await clock.advance(99)
  expect(closing.settled).toBe(false)
  await clock.advance(1)
  expect(closing.settled).toBe(true)
})
