/** A multi-lock that is first in an overloaded queue asks for all its members with one command. */
import { afterEach, expect, it, vi } from 'vitest'
import type { LockCall } from '../../../../../src/lease/waiting/lock-call.ts'
import { LockQueue } from '../../../../../src/lease/waiting/lock-queue.ts'
import { Overload } from '../../../../../src/lease/waiting/overload.ts'
import { Yielding } from '../../../../../src/lease/waiting/yielding.ts'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
} from '../../../../support/intercepting-engine.ts'
import { interceptOnce, requestsOf } from '../../../../support/interceptors.ts'

const losesReply: Interceptor = (_operation, _run, delivery) => {
  delivery.sends += 1
  return unavailable('unknown')
}

afterEach(() => vi.restoreAllMocks())

/** Makes a multi-lock of `x` and `others` the only waiter for `x`, which another process holds. */
async function setUp(others = ['y']) {
  const fixture = runtimeFixture()
  const { clock, engine, runtime } = fixture
  const other = await lockInOtherProcess(fixture).acquire()
  const ahead = fixture.lock('x').tryAcquire({ waitTime: 10 })
  await clock.advance(1)
  const multi = new MultiLockImpl(
    runtime,
    ['x', ...others].map((name) => fixture.lock(name)),
  )
  const call = trackPromise(multi.acquire())
  await clock.advance(10)
  await ahead
  engine.requests.length = 0
  const isOverloaded = vi.spyOn(LockQueue.prototype, 'isOverloaded', 'get').mockReturnValue(true)
  const acquires = () => engine.requests.map(({ op }) => op).filter((op) => op.endsWith('.acquire'))
  return { ...fixture, other, multi, call, isOverloaded, acquires }
}

it('takes all members with one command, under one owner', async () => {
  const { clock, other, multi, call, acquires, lock } = await setUp()
  await other.release()
  await clock.advance(1)
  expect(acquires()).toEqual(['multi.acquire'])
  for (const name of ['x', 'y']) expect(await lock(name).isHeldBy(String(call.value?.owner))).toBe(true)
  expect(await call.value?.release()).toBe('released')
  expect(await multi.isLocked()).toBe(false)
})

it('keeps waiting after one command if its own member is still held', async () => {
  const { clock, acquires } = await setUp()
  await clock.advance(5_000)
  expect(acquires()).toEqual(['multi.acquire'])
})

it('takes its own member if another one is held', async () => {
  const { clock, other, lock } = await setUp()
  await lock('y').acquire()
  await other.release()
  await clock.advance(1)
  expect(await lock('x').isLocked()).toBe(true)
})

it('never uses the owner of a batch that is being undone', async () => {
  const { clock, engine, other, lock } = await setUp()
  await lock('y').acquire()
  engine.requests.length = 0
  interceptOnce(engine, 'multi.acquire', losesReply)
  await other.release()
  await clock.advance(100)
  const [failed] = requestsOf(engine, 'multi.acquire')
  const owners = requestsOf(engine, 'lock.acquire').map(({ owner }) => owner)
  expect(owners).not.toEqual([])
  expect(owners).not.toContain(failed?.owner)
})

it('sends no batch after a single attempt without a reply, whose undo would free it', async () => {
  const { clock, engine, other, call, isOverloaded, acquires, lock } = await setUp()
  isOverloaded.mockReturnValueOnce(false)
  interceptOnce(engine, 'lock.acquire', losesReply)
  await other.release()
  await clock.advance(100)
  expect(acquires()).not.toContain('multi.acquire')
  expect(await lock('x').isHeldBy(String(call.value?.owner))).toBe(true)
})

it('claims no wait while its queue yields, but only in the batch for that queue', async () => {
  const { clock, engine, other, lock } = await setUp(['y', 'z'])
  await lock('z').acquire()
  vi.spyOn(Yielding.prototype, 'claimsNoWait', 'get').mockReturnValue(true)
  await other.release()
  await clock.advance(1)
  expect(requestsOf(engine, 'multi.acquire')).toMatchObject([
    { names: ['x', 'y', 'z'], waitedMs: 0 },
    { names: ['y', 'z'], waitedMs: 10 },
  ])
})

it('does not give its place back to an older caller that is late', async () => {
  const fixture = runtimeFixture()
  const { clock, lock, runtime } = fixture
  const other = await lockInOtherProcess(fixture).acquire()
  vi.spyOn(Overload.prototype, 'isLate').mockImplementation(
    ({ options }: LockCall) => options.waitTimeMs === 1_000,
  )
  void lock('x').tryAcquire({ waitTime: 10 })
  const late = trackPromise(lock('x').tryAcquire({ waitTime: 1_000 }))
  await clock.advance(1)
  const multi = trackPromise(new MultiLockImpl(runtime, [lock('x'), lock('y')]).acquire())
  await clock.advance(100)
  await other.release()
  await clock.advance(1)
  expect([late.settled, multi.value?.held]).toEqual([false, true])
})
