/** When a call with `waitTime: 0` stops repeating attempts that the server neither grants nor reports as busy. */
import { expect, it } from 'vitest'
import { runtimeFixture, trackPromise, type RuntimeFixture } from '../../../support/intercepting-engine.ts'
import { requestsOf } from '../../../support/interceptors.ts'

/** Creates a fixture whose server refuses every owner as if it had a tombstone. */
function setUp(): RuntimeFixture {
  const fixture = runtimeFixture({ commandTimeout: 500 })
  fixture.engine.interceptor = ({ op }, run) =>
    op === 'lock.acquire' ? Promise.resolve({ outcome: 'dead' }) : run()
  return fixture
}

it('tryAcquire() retries with a new owner each time, and returns null within commandTimeout', async () => {
  const { clock, engine, lock } = setUp()
  const trying = trackPromise(lock().tryAcquire())
  await clock.advance(500)
  expect(trying).toEqual({ settled: true, value: null })
  const owners = requestsOf(engine, 'lock.acquire').map(({ owner }) => owner)
  expect(owners.length).toBeGreaterThan(1)
  expect(new Set(owners).size).toBe(owners.length)
})

it('an abort between two attempts of tryAcquire() rejects with its reason and sends nothing more', async () => {
  const { clock, engine, lock } = setUp()
  const controller = new AbortController()
  const trying = trackPromise(lock().tryAcquire({ signal: controller.signal }))
  await clock.advance(0)
  controller.abort(new Error('cancelled'))
  await clock.advance(0)
  expect(trying.error).toBe(controller.signal.reason)
  expect(engine.requests.map(({ op }) => op)).toEqual(['lock.acquire'])
})
