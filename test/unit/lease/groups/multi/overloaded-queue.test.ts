/** A multi-lock that is first in an overloaded queue asks for all its members with one command. */
import { afterEach, expect, it, vi } from 'vitest'
import { LockQueue } from '../../../../../src/lease/waiting/lock-queue.ts'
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

/** Makes a multi-lock of `x` and `y` the only waiter for `x`, which another process holds. */
async function setUp() {
  const fixture = runtimeFixture()
  const { clock, engine, runtime } = fixture
  const other = await lockInOtherProcess(fixture).acquire()
  const ahead = fixture.lock('x').tryAcquire({ waitTime: 10 })
  await clock.advance(1)
  const multi = new MultiLockImpl(runtime, [fixture.lock('x'), fixture.lock('y')])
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
