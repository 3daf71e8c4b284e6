import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { LockCall } from '../../../../src/lease/waiting/lock-call.ts'
import { ReadWriteOrder } from '../../../../src/lease/waiting/read-write-order.ts'
import { wallOffset } from '../../../../src/lease/hold/deadline.ts'
import { Hold } from '../../../../src/lease/hold/hold.ts'
import { resolveAcquireOptions, resolveHoldfastOptions } from '../../../../src/options/options.ts'
import { trackPromise } from '../../../support/intercepting-engine.ts'

function createFixture() {
  const clock = new ManualClock()
  const woken: string[] = []
  let idleCalls = 0
  const order = new ReadWriteOrder({
    clock,
    attemptTimeoutMs: 3_000,
    wakeWaiters: (side) => woken.push(side),
    onIdle: () => {
      idleCalls += 1
    },
  })
  const call = (type: 'read' | 'write') =>
    new LockCall(
      { type, name: 'n', displayName: 'n' },
      resolveAcquireOptions({}, resolveHoldfastOptions({ clock }), false),
      { clock, owner: 'client:1' },
    )
  const grant = (type: 'read' | 'write') => {
    const hold = new Hold({
      target: { type, name: 'n', displayName: 'n' },
      owner: 'client:1',
      sentOnce: true,
      engine: 'memory',
      clock,
      drift: 0,
      acknowledgement: { sentAtMs: clock.now(), wallOffsetMs: wallOffset(clock), ttlMs: 600_000 },
      onEnd: () => undefined,
    })
    order.recordGrant(type, hold)
    return hold
  }
  return {
    clock,
    order,
    woken,
    call,
    grant,
    get idleCalls() {
      return idleCalls
    },
  }
}

describe('after a write lock is released', () => {
  test("waiting readers go first, and the next writer waits for the server's reply to the readers", async () => {
    const { clock, order, call, grant, woken } = createFixture()
    const writing = grant('write')
    order.addWaitingReader(call('read'))
    writing.end()
    await clock.advance(0)
    expect(woken).toEqual(['read'])
    let yielding = true
    const done = order.yieldToReaders(call('write'))?.then(() => {
      yielding = false
    })
    await clock.advance(10)
    expect(yielding).toBe(true)
    grant('read')
    await done
  })

  test('the next writer keeps yielding to readers when an outdated read request is refused', async () => {
    const { clock, order, call, grant } = createFixture()
    const writing = grant('write')
    order.addWaitingReader(call('read'))
    const { completedWrites: writes } = order
    writing.end()
    let yielding = true
    const done = order.yieldToReaders(call('write'))?.then(() => {
      yielding = false
    })
    order.recordReaderRefusal(writes)
    await clock.advance(10)
    expect(yielding).toBe(true)
    order.recordReaderRefusal(order.completedWrites)
    await done
    expect(clock.now()).toBeLessThan(50)
  })

  test('a writer lets waiting readers go first only once, and waits for them no longer than the command timeout', async () => {
    const { clock, order, call, grant } = createFixture()
    grant('write').end()
    // No reader is waiting, so the writer does not yield.
    expect(order.yieldToReaders(call('write'))).toBeUndefined()
    const writing = grant('write')
    order.addWaitingReader(call('read'))
    // The readers' turn begins only when the write lock is released.
    expect(order.yieldToReaders(call('write'))).toBeUndefined()
    writing.end()
    const yielding = trackPromise(Promise.resolve(order.yieldToReaders(call('write'))))
    await clock.advance(2_999)
    expect(yielding.settled).toBe(false)
    await clock.advance(1)
    expect(yielding.settled).toBe(true)
    // The reader is still waiting, but its turn is over.
    expect(order.yieldToReaders(call('write'))).toBeUndefined()
  })
})

test('ReadWriteOrder wakes writers after the last reader, and calls onIdle when the last holder or waiter is gone', () => {
  const fixture = createFixture()
  const [first, second] = [fixture.grant('read'), fixture.grant('read')]
  first.end()
  expect([fixture.idleCalls, fixture.woken]).toEqual([0, []])
  second.end()
  expect(fixture.woken).toEqual(['write'])
  expect(fixture.idleCalls).toBe(1)
  const reader = fixture.call('read')
  fixture.order.addWaitingReader(reader)
  reader.end()
  expect(fixture.idleCalls).toBe(2)
})

test('ReadWriteOrder calls onIdle when the last waiting reader gives up while a writer yields to it', async () => {
  const fixture = createFixture()
  const writing = fixture.grant('write')
  const reader = fixture.call('read')
  fixture.order.addWaitingReader(reader)
  writing.end()
  const yielding = fixture.order.yieldToReaders(fixture.call('write'))
  reader.end()
  expect(fixture.idleCalls).toBe(1)
  await yielding
})
