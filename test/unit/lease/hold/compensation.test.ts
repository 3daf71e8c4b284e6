/** How long a release or an undo is retried in the background. */
import { expect, it } from 'vitest'
import { EngineError } from '../../../../src/engine/engine.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { collectEvents } from '../../../contract/events.ts'
import { runtimeFixture, trackPromise, unavailable } from '../../../support/intercepting-engine.ts'

const MINUTE_MS = 60_000

it.for(['lock', 'fair'] as const)(
  'an unanswered acquire of a %s is undone after an outage that is shorter than its lease',
  async (type) => {
    const { clock, engine, runtime } = runtimeFixture()
    const lock = new PlainLeaseLock(runtime, { type, name: 'x', displayName: 'x' }, true)
    engine.interceptor = ({ op }, run) =>
      op.endsWith('.acquire') ? run().then(() => unavailable('unknown')) : unavailable('not-applied')
    trackPromise(lock.tryAcquire({ leaseTime: 5 * MINUTE_MS }))
    await clock.advance(4.8 * MINUTE_MS)
    engine.interceptor = (_, run) => run()
    await clock.advance(5_000)
    expect(await lock.isLocked()).toBe(false)
  },
)

it('a release is retried until the lease must have expired, and no longer', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  const lease = await lock().acquire({ leaseTime: 3 * MINUTE_MS })
  engine.interceptor = () => unavailable('not-applied')
  trackPromise(lease.release())
  await clock.advance(3 * MINUTE_MS)
  expect(runtime.stats().compensating).toBe(1)
  await clock.advance(MINUTE_MS)
  expect(runtime.stats().compensating).toBe(0)
})

it('a release is retried until a closed client has reconnected', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const lease = await lock().acquire()
  engine.interceptor = () =>
    Promise.reject(new EngineError('closed', { kind: 'closed', outcome: 'not-applied' }))
  const diagnoses = collectEvents('holdfast:diagnosis', 'x')
  void lease.release()
  await clock.advance(10_000)
  expect(diagnoses).toMatchObject([{ kind: 'compensating' }])
  engine.interceptor = (_, run) => run()
  await clock.advance(2_000)
  expect(await lock().isLocked()).toBe(false)
})
