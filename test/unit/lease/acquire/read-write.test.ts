/** Read and write grants that arrive too late, and reads inside a write lock during an outage. */
import { expect, it } from 'vitest'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { UnavailableError } from '../../../../src/errors.ts'
import { runtimeFixture, trackPromise, unavailable } from '../../../support/intercepting-engine.ts'
import { blockBeforeReply, interceptOnce, requestsOf } from '../../../support/interceptors.ts'

/** With a `leaseTime` of 1,000 ms, a grant of this age has expired locally but not on the server. */
const TOO_LATE_MS = 995
const MAX_FIRST_BACKOFF_MS = 63

function setUp() {
  const fixture = runtimeFixture()
  const side = (type: 'read' | 'write') =>
    new PlainLeaseLock(fixture.runtime, { type, name: 'x', displayName: 'x' }, true)
  return { ...fixture, read: side('read'), write: side('write') }
}

it.each(['read', 'write'] as const)(
  'tryAcquire() releases a %s lock whose lease expired before the reply arrived, and acquires it again with a new owner id',
  async (side) => {
    const { clock, engine, [side]: lock } = setUp()
    interceptOnce(engine, `${side}.acquire`, blockBeforeReply(clock, TOO_LATE_MS))
    const acquiring = trackPromise(lock.tryAcquire({ leaseTime: 1_000 }))
    await clock.advance(0)
    await clock.advance(MAX_FIRST_BACKOFF_MS)
    const [late, next] = requestsOf(engine, `${side}.acquire`).map(({ owner }) => owner)
    expect(requestsOf(engine, `${side}.release`).map(({ owner }) => owner)).toEqual([late])
    expect(next).not.toBe(late)
    expect(acquiring.value).toMatchObject({ held: true, owner: next })
  },
)

it('a read lock nested in a write lock is acquired again when its grant arrives too late', async () => {
  const { clock, engine, read, write } = setUp()
  const writer = await write.acquire()
  interceptOnce(engine, 'read.acquire', blockBeforeReply(clock, TOO_LATE_MS))
  const reading = trackPromise(read.acquire({ within: writer, leaseTime: 1_000 }))
  await clock.advance(0)
  await clock.advance(MAX_FIRST_BACKOFF_MS)
  expect(reading.value?.held).toBe(true)
  expect(reading.value?.owner).not.toBe(writer.owner)
  expect(await writer.release()).toBe('released')
  expect(await read.isHeldBy(reading.value?.owner ?? '')).toBe(true)
})

it('a read inside a write lock rejects within waitTime if the server is unavailable', async () => {
  const { clock, engine, read, write } = setUp()
  const writer = await write.acquire()
  engine.interceptor = () => unavailable('not-applied')
  const reading = trackPromise(read.acquire({ within: writer, waitTime: 500 }))
  await clock.advance(499)
  expect(reading.error).toBeInstanceOf(UnavailableError)
  expect(requestsOf(engine, 'read.acquire').length).toBeGreaterThan(1)
  expect(writer.held).toBe(true)
})

it('an abort ends the retries of a read inside a write lock, and keeps the write lock', async () => {
  const { clock, engine, read, write } = setUp()
  const writer = await write.acquire()
  interceptOnce(engine, 'read.acquire', () => unavailable('not-applied'))
  const controller = new AbortController()
  const reading = trackPromise(read.acquire({ within: writer, signal: controller.signal }))
  await clock.advance(0)
  controller.abort(new Error('cancelled'))
  await clock.advance(0)
  expect(reading.error).toBe(controller.signal.reason)
  expect(requestsOf(engine, 'read.acquire')).toHaveLength(1)
  expect(await writer.release()).toBe('released')
})
