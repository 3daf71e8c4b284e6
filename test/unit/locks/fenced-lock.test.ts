/** Fencing tokens when replies are lost or the counter is unusable. */
import { expect, it } from 'vitest'
import { FencedLockImpl } from '../../../src/locks/fenced-lock.ts'
import {
  noConnection,
  neverReply,
  runtimeFixture,
  trackPromise,
  type Interceptor,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'

function fencedLock({ runtime }: RuntimeFixture): FencedLockImpl {
  return new FencedLockImpl(runtime, { type: 'fenced', name: 'x', displayName: 'x' })
}

/** Executes the operation and drops its reply. */
const dropReply: Interceptor = async (operation, run, delivery) => {
  await run()
  return neverReply(operation, run, delivery)
}
const passThrough: Interceptor = (_operation, run) => run()

it('a fenced acquire is retried after a lost reply, and returns the latest token', async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const lock = fencedLock(fixture)
  fixture.engine.interceptor = dropReply
  const call = trackPromise(lock.acquire())
  await fixture.clock.advance(1_000)
  expect(fixture.store.read('x').token).toBe(1)
  fixture.engine.interceptor = passThrough
  await fixture.clock.advance(1_000)
  expect(call.value?.held).toBe(true)
  expect(call.value?.token).toBe(fixture.store.read('x').token)
  expect(call.value?.token).toBeGreaterThan(1)
})

it("a nested fenced acquire without a connection reuses the outer lease's token", async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const lock = fencedLock(fixture)
  const outer = await lock.acquire()
  fixture.engine.interceptor = noConnection
  const nested = trackPromise(lock.acquire({ within: outer }))
  await fixture.clock.advance(1_000)
  expect([nested.value?.held, nested.value?.token, outer.token]).toEqual([true, 1, 1])
})

it('a fenced acquire nested in a plain lease fails without a connection, because it has no token', async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const outer = await fixture.lock().acquire()
  fixture.engine.interceptor = noConnection
  const nested = trackPromise(fencedLock(fixture).acquire({ within: outer }))
  await fixture.clock.advance(1_000)
  expect(nested.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' })
  expect([outer.held, outer.holdCount]).toEqual([true, 1])
})

it('a fenced acquire nested in a plain lease requests a new token after a lost reply', async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const outer = await fixture.lock().acquire()
  fixture.engine.interceptor = dropReply
  const first = trackPromise(fencedLock(fixture).acquire({ within: outer }))
  await fixture.clock.advance(1_000)
  expect(first.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  fixture.engine.interceptor = passThrough
  const second = trackPromise(fencedLock(fixture).acquire({ within: outer }))
  await fixture.clock.advance(0)
  // The request whose reply was lost took token 1.
  expect(second.value?.token).toBe(2)
  await second.value?.release()
  expect(await outer.release()).toBe('released')
  expect(fixture.store.read('x').value).toBeUndefined()
})

it('a fenced acquire fails and holds nothing if the token counter is at its maximum', async () => {
  const fixture = runtimeFixture()
  fixture.store.write('x', { ...fixture.store.read('x'), token: Number.MAX_SAFE_INTEGER })
  const lock = fencedLock(fixture)
  const wrongType = { code: 'HOLDFAST_WRONG_TYPE', lock: 'x', key: 'redisson_lock_token:{x}' }
  await expect(lock.acquire()).rejects.toMatchObject(wrongType)
  expect(await lock.isLocked()).toBe(false)
  expect(await lock.token()).toBe(Number.MAX_SAFE_INTEGER)
  const plainLease = await fixture.lock().acquire()
  await expect(lock.acquire({ within: plainLease })).rejects.toMatchObject(wrongType)
  expect([plainLease.held, plainLease.holdCount]).toEqual([true, 1])
  fixture.store.write('x', { ...fixture.store.read('x'), token: 'unrelated' })
  await expect(lock.token()).rejects.toMatchObject(wrongType)
})

it('raiseToken() rejects, and changes nothing, if the token counter holds other data', async () => {
  const fixture = runtimeFixture()
  fixture.store.write('x', { ...fixture.store.read('x'), token: 'unrelated' })
  await expect(fencedLock(fixture).raiseToken(5)).rejects.toMatchObject({
    code: 'HOLDFAST_WRONG_TYPE',
    key: 'redisson_lock_token:{x}',
  })
  expect(fixture.store.read('x').token).toBe('unrelated')
})

it('token() and raiseToken() reject after close()', async () => {
  const fixture = runtimeFixture()
  const lock = fencedLock(fixture)
  await fixture.runtime.close()
  await expect(lock.token()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
  await expect(lock.raiseToken(5)).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
})
