import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { LockCall } from '../../../../src/lease/waiting/lock-call.js'
import { ReadWriteOrder } from '../../../../src/lease/waiting/read-write-order.js'
import { Hold, wallOffset } from '../../../../src/lease/hold/hold.js'
import { resolveAcquireOptions, resolveHoldfastOptions } from '../../../../src/options/options.js'
import { watched } from '../../../support/staged-engine.js'

function stage(longestMs = 30_000) {
  const clock = new ManualClock()
  const poked: string[] = []
  let idle = 0
  const order = new ReadWriteOrder({
    clock,
    maxHoldBackMs: longestMs,
    attemptTimeoutMs: 3_000,
    wakeWaiters: (side) => poked.push(side),
    onIdle: () => {
      idle += 1
    },
  })
  const call = (type: 'read' | 'write', options = {}) =>
    new LockCall(
      { type, name: 'n', displayName: 'n' },
      resolveAcquireOptions(options, resolveHoldfastOptions({ clock }), false),
      { clock, owner: 'client:1' },
    )
  const enter = (type: 'read' | 'write') => {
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
  const held = async (reader: LockCall) => {
    let open = true
    const done = order.waitForAdmission(reader).then(() => {
      open = false
    })
    await clock.advance(0)
    return {
      done,
      get waiting() {
        return open
      },
    }
  }
  return {
    clock,
    order,
    poked,
    call,
    enter,
    held,
    get idle() {
      return idle
    },
  }
}

describe('holding back', () => {
  test('begins when a writer has waited for 50 ms, not before', () => {
    const { clock, order, call, enter } = stage()
    enter('read')
    expect(order.holdsBackReaders()).toBe(false)
    order.addWaitingWriter(call('write'))
    clock.block(49)
    expect(order.holdsBackReaders()).toBe(false)
    clock.block(1)
    expect(order.holdsBackReaders()).toBe(true)
  })

  test('ends when the writer is served or gives up', async () => {
    const { clock, order, call, enter, held } = stage()
    enter('read')
    const writer = call('write')
    order.addWaitingWriter(writer)
    clock.block(50)
    const reader = await held(call('read'))
    expect(reader.waiting).toBe(true)
    writer.end()
    await reader.done
    expect(order.holdsBackReaders()).toBe(false)
  })

  test('lasts while readers of the process are inside, then a moment longer for the writer to come in', async () => {
    const { clock, order, call, enter, held, poked } = stage()
    const inside = [enter('read'), enter('read')]
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const reader = await held(call('read'))
    await clock.advance(900)
    inside[0]?.end()
    await clock.advance(900)
    expect([reader.waiting, poked]).toEqual([true, []])
    inside[1]?.end()
    await clock.advance(49)
    expect([reader.waiting, poked]).toEqual([true, ['write']])
    await clock.advance(1)
    await reader.done
  })

  test('is never longer than the limit, and comes later each time that it was in vain', async () => {
    const { clock, order, call, enter, held } = stage(1_000)
    enter('read')
    order.addWaitingWriter(call('write'))
    for (const patienceMs of [50, 100, 200, 400]) {
      await clock.advance(patienceMs - 1)
      expect(order.holdsBackReaders()).toBe(false)
      await clock.advance(1)
      const reader = await held(call('read'))
      await clock.advance(999)
      expect(reader.waiting).toBe(true)
      await clock.advance(1)
      await reader.done
    }
  })

  test('ends when nobody inside leaves, who may be waiting for one that is held back', async () => {
    const { clock, order, call, enter, held } = stage()
    enter('read')
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const reader = await held(call('read'))
    await clock.advance(999)
    expect(reader.waiting).toBe(true)
    await clock.advance(1)
    await reader.done
  })

  test('ends for a call at its own deadline, its abort, and its closing', async () => {
    const { clock, order, call, enter, held } = stage()
    enter('read')
    order.addWaitingWriter(call('write'))
    clock.block(50)
    const brief = await held(call('read', { waitTime: 100 }))
    const controller = new AbortController()
    const aborted = await held(call('read', { signal: controller.signal }))
    controller.abort()
    await aborted.done
    await clock.advance(99)
    expect(brief.waiting).toBe(true)
    await clock.advance(1)
    await brief.done
  })
})

describe('after a write', () => {
  test('the readers that wait go first, and the next writer waits for their answer', async () => {
    const { clock, order, call, enter, poked } = stage()
    const writing = enter('write')
    order.addWaitingReader(call('read'))
    order.addWaitingWriter(call('write'))
    clock.block(80)
    writing.end()
    await clock.advance(0)
    expect(poked).toEqual(['read'])
    expect(order.holdsBackReaders()).toBe(false)
    let yielding = true
    const done = order.yieldToReaders(call('write'))?.then(() => {
      yielding = false
    })
    await clock.advance(10)
    expect(yielding).toBe(true)
    enter('read')
    await done
    expect(order.holdsBackReaders()).toBe(true)
  })

  test('an answer to what a reader asked before that write had ended is not their chance', async () => {
    const { clock, order, call, enter } = stage()
    const writing = enter('write')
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

  test('a writer waits for a slow reply, but only once and at most for the command timeout', async () => {
    const { clock, order, call, enter } = stage()
    enter('write').end()
    await order.yieldToReaders(call('write'))
    const writing = enter('write')
    order.addWaitingReader(call('read'))
    // While it is held there is nothing to leave to others.
    await order.yieldToReaders(call('write'))
    writing.end()
    const yielding = watched(Promise.resolve(order.yieldToReaders(call('write'))))
    await clock.advance(2_999)
    expect(yielding.settled).toBe(false)
    await clock.advance(1)
    expect(yielding.settled).toBe(true)
    await order.yieldToReaders(call('write'))
  })
})

test('an order that nobody needs says so', () => {
  const scene = stage()
  const reading = scene.enter('read')
  const writer = scene.call('write')
  scene.order.addWaitingWriter(writer)
  reading.end()
  expect(scene.idle).toBe(0)
  writer.end()
  expect(scene.idle).toBe(1)
  const reader = scene.call('read')
  scene.order.addWaitingReader(reader)
  reader.end()
  expect(scene.idle).toBe(2)
})

test('so does one whose last reader has gone while a writer let readers go first', async () => {
  const scene = stage()
  const writing = scene.enter('write')
  const reader = scene.call('read')
  scene.order.addWaitingReader(reader)
  writing.end()
  const yielding = scene.order.yieldToReaders(scene.call('write'))
  reader.end()
  expect(scene.idle).toBe(1)
  await yielding
})
