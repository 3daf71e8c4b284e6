import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { LockCall } from '../../../../src/lease/waiting/lock-call.js'
import { ReadWriteOrder } from '../../../../src/lease/waiting/read-write-order.js'
import { Hold, wallOffset } from '../../../../src/lease/hold/hold.js'
import { resolveAcquireOptions, resolveHoldfastOptions } from '../../../../src/options/options.js'
import { trackPromise } from '../../../support/intercepting-engine.js'

function createFixture(maxHoldBackMs = 30_000) {
  const clock = new ManualClock()
  const woken: string[] = []
  let idleCalls = 0
  const order = new ReadWriteOrder({
    clock,
    maxHoldBackMs,
    attemptTimeoutMs: 3_000,
    wakeWaiters: (side) => woken.push(side),
    onIdle: () => {
      idleCalls += 1
    },
  })
  const call = (type: 'read' | 'write', options = {}) =>
    new LockCall(
      { type, name: 'n', displayName: 'n' },
      resolveAcquireOptions(options, resolveHoldfastOptions({ clock }), false),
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
  const startReader = async (reader: LockCall) => {
    let pending = true
    const done = order.waitForAdmission(reader).then(() => {
      pending = false
    })
    await clock.advance(0)
    return {
      done,
      get waiting() {
        return pending
      },
    }
  }
  return {
    clock,
    order,
    woken,
    call,
    grant,
    startReader,
    get idleCalls() {
      return idleCalls
    },
  }
}

describe('the period in which new readers wait so that a writer in the same process can acquire the lock', () => {
  test('begins when a writer has waited for 50 ms, not before', () => {
    const { clock, order, call, grant } = createFixture()
    grant('read')
    expect(order.holdsBackReaders()).toBe(false)
    order.addWaitingWriter(call('write'))
    clock.block(49)
    expect(order.holdsBackReaders()).toBe(false)
    clock.block(1)
    expect(order.holdsBackReaders()).toBe(true)
  })

  test("ends when the writer's call ends", async () => {
    const { clock, order, call, grant, startReader } = createFixture()
    grant('read')
    const writer = call('write')
    order.addWaitingWriter(writer)
    clock.block(50)
    const reader = await startReader(call('read'))
    expect(reader.waiting).toBe(true)
    writer.end()
    await reader.done
    expect(order.holdsBackReaders()).toBe(false)
  })

  test('lasts until the active local readers have released, plus 50 ms for the writer to acquire the lock', async () => {
    const { clock, order, call, grant, startReader, woken } = createFixture()
    const activeReaders = [grant('read'), grant('read')]
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const reader = await startReader(call('read'))
    await clock.advance(900)
    activeReaders[0]?.end()
    await clock.advance(900)
    expect([reader.waiting, woken]).toEqual([true, []])
    activeReaders[1]?.end()
    await clock.advance(49)
    expect([reader.waiting, woken]).toEqual([true, ['write']])
    await clock.advance(1)
    await reader.done
  })

  test('ends after maxHoldBackMs, and starts again after a delay that doubles each time', async () => {
    const { clock, order, call, grant, startReader } = createFixture(1_000)
    grant('read')
    order.addWaitingWriter(call('write'))
    for (const delayMs of [50, 100, 200, 400]) {
      await clock.advance(delayMs - 1)
      expect(order.holdsBackReaders()).toBe(false)
      await clock.advance(1)
      const reader = await startReader(call('read'))
      await clock.advance(999)
      expect(reader.waiting).toBe(true)
      await clock.advance(1)
      await reader.done
    }
  })

  test('ends if no active reader releases for a second, which avoids a deadlock', async () => {
    const { clock, order, call, grant, startReader } = createFixture()
    grant('read')
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const reader = await startReader(call('read'))
    await clock.advance(999)
    expect(reader.waiting).toBe(true)
    await clock.advance(1)
    await reader.done
  })

  test('ends for a reader that times out or is aborted', async () => {
    const { clock, order, call, grant, startReader } = createFixture()
    grant('read')
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const limited = await startReader(call('read', { waitTime: 100 }))
    const controller = new AbortController()
    const aborted = await startReader(call('read', { signal: controller.signal }))
    controller.abort()
    await aborted.done
    await clock.advance(99)
    expect(limited.waiting).toBe(true)
    await clock.advance(1)
    await limited.done
  })
})

describe('after a write lock is released', () => {
  test("waiting readers go first, and the next writer waits for the server's reply to the readers", async () => {
    const { clock, order, call, grant, woken } = createFixture()
    const writing = grant('write')
    order.addWaitingReader(call('read'))
    order.addWaitingWriter(call('write'))
    clock.block(80)
    writing.end()
    await clock.advance(0)
    expect(woken).toEqual(['read'])
    expect(order.holdsBackReaders()).toBe(false)
    let yielding = true
    const done = order.yieldToReaders(call('write'))?.then(() => {
      yielding = false
    })
    await clock.advance(10)
    expect(yielding).toBe(true)
    grant('read')
    await done
    expect(order.holdsBackReaders()).toBe(true)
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

test('ReadWriteOrder calls onIdle when the last holder or waiter is gone', () => {
  const fixture = createFixture()
  const reading = fixture.grant('read')
  const writer = fixture.call('write')
  fixture.order.addWaitingWriter(writer)
  reading.end()
  expect(fixture.idleCalls).toBe(0)
  writer.end()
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
