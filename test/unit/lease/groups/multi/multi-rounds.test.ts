/** How the rounds of a multi-lock end when a member is lost, the server refuses, or the caller stops waiting. */
import { expect, it } from 'vitest'
import { EngineError, newDelivery } from '../../../../../src/engine/engine.ts'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import type { AcquireOptions } from '../../../../../src/options/options.ts'
import { pause } from '../../../../../src/util/clock.ts'
import { lockInOtherProcess, runtimeFixture, trackPromise } from '../../../../support/intercepting-engine.ts'
import { interceptOnce, requestsOf } from '../../../../support/interceptors.ts'

/** Creates a multi-lock whose first round loses `x` while it acquires `y`. */
function setUpLossInFirstRound() {
  const fixture = runtimeFixture()
  const { engine, lock, runtime } = fixture
  // With this limit the members are acquired one by one.
  Object.assign(engine, { maxNames: 1 })
  let lost = false
  engine.interceptor = async (operation, run) => {
    if (!lost && operation.op === 'lock.acquire' && operation.name === 'y') {
      lost = true
      await lockInOtherProcess(fixture).forceRelease()
    }
    return run()
  }
  return { ...fixture, multi: new MultiLockImpl(runtime, [lock('x'), lock('y')]) }
}

it('a multi-lock attempt fails and releases all members when one member is lost during the attempt', async () => {
  const { multi } = setUpLossInFirstRound()
  expect(await multi.tryAcquire({ leaseTime: 10_000 })).toBeNull()
  expect(await multi.isLocked()).toBe(false)
})

it('a multi-lock makes no further attempt when waitTime ends during the pause between attempts', async () => {
  const { clock, engine, multi } = setUpLossInFirstRound()
  // The pause lasts 25 ms.
  const trying = trackPromise(multi.tryAcquire({ leaseTime: 10_000, waitTime: 2 }))
  await clock.advance(2)
  expect(trying).toEqual({ settled: true, value: null })
  expect(requestsOf(engine, 'lock.acquire').map(({ name }) => name)).toEqual(['x', 'y'])
})

it('a multi-lock rejects with the abort reason and holds no lock when it is aborted between two attempts', async () => {
  const { clock, engine, multi } = setUpLossInFirstRound()
  const controller = new AbortController()
  const acquiring = trackPromise(multi.acquire({ leaseTime: 10_000, signal: controller.signal }))
  await clock.advance(1)
  expect(acquiring.settled).toBe(false)
  controller.abort(new Error('cancelled'))
  await clock.advance(0)
  expect(acquiring.error).toBe(controller.signal.reason)
  expect(requestsOf(engine, 'lock.acquire')).toHaveLength(2)
  expect(await multi.isLocked()).toBe(false)
})

it('a multi-lock rejects without trying its members separately when the server refuses the command that acquires them all', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  const refusal = new EngineError('no permission', { kind: 'refused', outcome: 'not-applied' })
  interceptOnce(engine, 'multi.acquire', () => Promise.reject(refusal))
  const acquiring = trackPromise(new MultiLockImpl(runtime, [lock('x'), lock('y')]).acquire())
  await clock.advance(100)
  expect(String(acquiring.error)).toContain('no permission')
  expect(engine.requests.map(({ op }) => op)).toEqual(['multi.acquire'])
})

it('minHold does not keep a member that a multi-lock gives up', async () => {
  const { engine, lock, runtime } = runtimeFixture()
  Object.assign(engine, { maxNames: 1 })
  await lock('y').acquire()
  expect(await new MultiLockImpl(runtime, [lock('x'), lock('y')]).tryAcquire({ minHold: 5_000 })).toBeNull()
  expect(await lock('x').isLocked()).toBe(false)
})

/** Acquires a multi-lock that holds `a` for 10 ms while it waits for `x`. */
async function acquireAfterWait(options: AcquireOptions) {
  const fixture = runtimeFixture()
  const { clock, engine, lock, runtime } = fixture
  Object.assign(engine, { maxNames: 1 })
  const blocker = await lockInOtherProcess(fixture).acquire()
  const acquiring = new MultiLockImpl(runtime, [lock('a'), lock('x')]).acquire(options)
  await clock.advance(10)
  await blocker.release()
  await clock.advance(0)
  return { clock, lease: await acquiring }
}

it.for(['maxHold', 'leaseTime'])(
  '%s ends a multi-lock that long after its last member is granted',
  async (option) => {
    const { clock, lease } = await acquireAfterWait({ [option]: 100 })
    await clock.advance(92)
    expect(lease.held).toBe(true)
    await clock.advance(8)
    expect(lease.held).toBe(false)
  },
)

it("a late copy of one round's release does not free a member of the next round", async () => {
  const { clock, engine, lock, multi } = setUpLossInFirstRound()
  const acquiring = trackPromise(multi.acquire({ leaseTime: 10_000 }))
  await clock.advance(100)
  const releases = requestsOf(engine, 'lock.release')
  expect(releases.map(({ name }) => name)).toContain('y')
  for (const release of releases) await engine.execute(release, newDelivery())
  expect([acquiring.value?.held, await lock('y').isLocked()]).toEqual([true, true])
})

it('a multi-lock releases its first member when the server refuses the second', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  Object.assign(engine, { maxNames: 1 })
  const refusal = new EngineError('no permission', { kind: 'refused', outcome: 'not-applied' })
  engine.interceptor = (operation, run) =>
    operation.op === 'lock.acquire' && operation.name === 'y' ? Promise.reject(refusal) : run()
  await expect(new MultiLockImpl(runtime, [lock('x'), lock('y')]).acquire()).rejects.toThrow('no permission')
  await clock.advance(0)
  expect(await lock('x').isLocked()).toBe(false)
})

it("an abort ends a multi-lock call while it restarts its members' lease times, and frees the members", async () => {
  const { clock, engine, lock, runtime } = runtimeFixture()
  Object.assign(engine, { maxNames: 1 })
  interceptOnce(engine, 'lock.renew', (_operation, run) => pause(clock, 2_000, true).then(run))
  const controller = new AbortController()
  const multi = new MultiLockImpl(runtime, [lock('x'), lock('y')])
  const acquiring = trackPromise(multi.acquire({ leaseTime: 60_000, signal: controller.signal }))
  await clock.advance(100)
  expect(acquiring.settled).toBe(false)
  controller.abort(new Error('cancelled'))
  await clock.advance(0)
  expect(acquiring.error).toBe(controller.signal.reason)
  await clock.advance(2_000)
  expect([await lock('x').isLocked(), await lock('y').isLocked()]).toEqual([false, false])
})
