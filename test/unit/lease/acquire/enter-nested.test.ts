/** Re-entering a lock: the server's hold count, lost replies, and a parent that is released meanwhile. */
import { expect, it } from 'vitest'
import { NotHeldError } from '../../../../src/errors.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import type { Lease } from '../../../../src/lease/hold/lease.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import {
  lockInOtherProcess,
  noConnection,
  neverReply,
  runtimeFixture,
  unavailable,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

it("releasing a nested lease that never reached the server leaves the server's hold count unchanged", async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const parent = await fixture.lock().acquire()
  fixture.engine.interceptor = noConnection
  const entering = fixture.lock().acquire({ within: parent })
  await fixture.clock.advance(1_000)
  const nested = await entering
  fixture.engine.interceptor = (_operation, run) => run()
  expect(await nested.release()).toBe('still-held')
  expect(await lockInOtherProcess(fixture).holdCount()).toBe(1)
  expect(await parent.release()).toBe('released')
})

it("a nested release whose reply was lost does not inflate the server's hold count at the next re-entry", async () => {
  const fixture = runtimeFixture()
  const parent = await fixture.lock().acquire()
  const nested = await fixture.lock().acquire({ within: parent })
  fixture.engine.interceptor = (_operation, run) => run().then(() => unavailable('unknown'))
  expect(await nested.release()).toBe('still-held')
  fixture.engine.interceptor = (_operation, run) => run()
  await (await fixture.lock().acquire({ within: parent })).release()
  expect(await lockInOtherProcess(fixture).holdCount()).toBe(1)
})

it('a re-entry after a lost reply does not recreate a lock that was force-released', async () => {
  const fixture = runtimeFixture({ commandTimeout: 1_000 })
  const parent = await fixture.lock().acquire()
  fixture.engine.interceptor = neverReply
  const entering = fixture.lock().acquire({ within: parent })
  await fixture.clock.advance(1_000)
  await (await entering).release()
  fixture.engine.interceptor = (_operation, run) => run()
  await lockInOtherProcess(fixture).forceRelease()
  const again = trackPromise(fixture.lock().acquire({ within: parent, leaseTime: 5_000 }))
  await fixture.clock.advance(0)
  expect(again.error).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
  expect(await lockInOtherProcess(fixture).isLocked()).toBe(false)
})

it('a nested acquire that is not awaited competes like any other caller when the outer lease is released first', async () => {
  const fixture = runtimeFixture({ nesting: 'context' })
  delayReplies(fixture, 'lock.acquire', 10)
  const detached: { call?: ReturnType<typeof trackPromise<Lease>> } = {}
  const outer = fixture.lock().using(() => {
    detached.call = trackPromise(fixture.lock().acquire())
  })
  await fixture.clock.advance(100)
  await outer
  expect(detached.call?.error).toBeUndefined()
  expect(detached.call?.value?.held).toBe(true)
  expect(await lockInOtherProcess(fixture).holdCount()).toBe(1)
})

it('acquire({ within }) rejects with NotHeldError if the outer lease is released before the reply arrives', async () => {
  const fixture = runtimeFixture()
  const parent = await fixture.lock().acquire()
  delayReplies(fixture, 'lock.acquire', 10)
  const call = trackPromise(fixture.lock().acquire({ within: parent }))
  const release = parent.release()
  await fixture.clock.advance(100)
  expect(call.error).toBeInstanceOf(NotHeldError)
  expect(await release).toBe('released')
})

it("the server's hold count stays correct if a nested lease is released while it is being re-entered", async () => {
  const fixture = runtimeFixture()
  const parent = await fixture.lock().acquire()
  const child = await fixture.lock().acquire({ within: parent })
  delayReplies(fixture, 'lock.acquire', 10)
  const grandchild = trackPromise(fixture.lock().acquire({ within: child }))
  void child.release()
  await fixture.clock.advance(100)
  expect(grandchild.error).toBeInstanceOf(NotHeldError)
  expect(await lockInOtherProcess(fixture).holdCount()).toBe(parent.holdCount)
})

it('acquire({ within }) rejects a lease of another Holdfast instance', async () => {
  const fixture = runtimeFixture()
  const other = runtimeFixture()
  const lease = await other.lock().acquire()
  await expect(fixture.lock().acquire({ within: lease })).rejects.toThrow(TypeError)
  expect(lease.held).toBe(true)
})

it.each(['waitTime', 'signal'])(
  '%s ends a nested acquire that is queued behind an unanswered command',
  async (option) => {
    const fixture = runtimeFixture({ commandTimeout: 3_000 })
    const parent = await fixture.lock().acquire()
    fixture.engine.interceptor = neverReply
    const extension = trackPromise(parent.extend(60_000))
    const controller = new AbortController()
    const options = option === 'waitTime' ? { waitTime: 200 } : { signal: controller.signal }
    const call: { value?: Lease | null; error?: unknown; settled: boolean } = trackPromise(
      fixture.lock().tryAcquire({ waitTime: 60_000, within: parent, ...options }),
    )
    await fixture.clock.advance(200)
    controller.abort(new Error('enough'))
    await fixture.clock.advance(300)
    expect(call.settled).toBe(true)
    expect(call.error).toEqual(option === 'waitTime' ? undefined : new Error('enough'))
    await fixture.clock.advance(3_000)
    expect(extension.settled).toBe(true)
    fixture.engine.interceptor = (_operation, run) => run()
    await call.value?.release()
    const next = trackPromise(fixture.lock().tryAcquire({ within: parent }))
    await fixture.clock.advance(0)
    expect(next.value).toMatchObject({ held: true })
  },
)

/** Executes operations of one kind at once, but delays their replies. */
function delayReplies({ engine, clock }: RuntimeFixture, op: Operation['op'], ms: number): void {
  engine.interceptor = async (operation, run) => {
    const reply = await run()
    if (operation.op === op) await new Promise<void>((resolve) => clock.setTimer(resolve, ms))
    return reply
  }
}

it('a read lock nested in a write lock retries an unavailable server for its full waitTime', async () => {
  const { clock, engine, runtime } = runtimeFixture()
  const side = (type: 'read' | 'write') =>
    new PlainLeaseLock(runtime, { type, name: 'x', displayName: 'x' }, true)
  const writing = await side('write').acquire()
  engine.interceptor = () => unavailable('not-applied')
  const call = trackPromise(writing.run(() => side('read').acquire({ waitTime: 20_000 })))
  await clock.advance(12_000)
  expect(call.settled).toBe(false)
  engine.interceptor = (_operation, run) => run()
  await clock.advance(5_000)
  expect(call.value).toMatchObject({ held: true })
})
