/** Which callers an overloaded queue passes over. `open-loop.full.test.ts` shows what that achieves. */
import { describe, expect, test, vi } from 'vitest'
import { Callers } from '../../../../src/lease/commands/callers.ts'
import { LatchCall } from '../../../../src/lease/waiting/latch-queue.ts'
import { Overload } from '../../../../src/lease/waiting/overload.ts'
import { SleepersBySize } from '../../../../src/lease/waiting/permits/sleepers-by-size.ts'
import { resolveHoldfastOptions, resolveWaitOptions } from '../../../../src/options/options.ts'
import { ManualClock } from '../../../../src/util/clock.ts'

const LIMIT_MS = 1_000
const TIMEOUT = new DOMException('Timed out', 'TimeoutError')
const ownSignal = () => ({ signal: new AbortController().signal })

type Caller = LatchCall & { readonly permits: number }

function createQueue() {
  const clock = new ManualClock()
  const settings = resolveHoldfastOptions({ clock })
  const callers = new Callers<Caller>()
  const overload = new Overload(clock, callers)
  const createCall = (options: { waitTime?: number; signal?: AbortSignal } = {}, permits = 1): Caller =>
    Object.assign(new LatchCall('x', resolveWaitOptions(options, settings, false), { clock }), { permits })
  const join = (...args: Parameters<typeof createCall>) => {
    const call = createCall(...args)
    callers.add(call)
    return call
  }
  const leave = (call: Caller) => {
    overload.recordDeparture(call)
    callers.delete(call)
  }
  /** Starts a call that gives up after `LIMIT_MS`, or by `reason`. The returned function ends its attempt then. */
  const doomed = (reason?: Error) => {
    const call = createCall(reason === undefined ? { waitTime: LIMIT_MS } : ownSignal())
    return (attemptMs: number) => {
      if (reason !== undefined) call.fire(reason)
      overload.recordFailure(call, clock.now() - attemptMs)
    }
  }
  /** Lets `LIMIT_MS` pass, in which `arrive` can add callers. Then a caller needs 200 ms to be served first. */
  const overloadAfter = async (arrive: () => unknown = () => undefined, reason?: Error) => {
    const endMs = clock.now() + LIMIT_MS
    const wastes = [1, 2, 3].map(() => doomed(reason))
    await arrive()
    await clock.advance(endMs - clock.now())
    for (const waste of wastes) waste(100)
  }
  /** Lets every caller leave in its turn, and returns their positions in `calls`. */
  const serve = (calls: readonly Caller[]) => {
    const order = []
    for (let head = callers.first; head !== undefined; head = callers.first) {
      order.push(calls.indexOf(head))
      leave(head)
    }
    return order
  }
  return { clock, callers, overload, createCall, join, leave, doomed, overloadAfter, serve }
}

describe('an overload', () => {
  test.each([
    ['waitTime', 3, undefined],
    ['a TimeoutError', 3, TIMEOUT],
    ['another abort', 12, new Error('disconnected')],
  ])('begins when %s has ended %i attempts', async (_, count, reason) => {
    const { clock, overload, doomed } = createQueue()
    const wastes = Array.from({ length: count }, () => doomed(reason))
    await clock.advance(LIMIT_MS)
    const states = wastes.map((waste) => (waste(10), overload.isActive))
    expect(states.indexOf(true)).toBe(count - 1)
  })

  test('does not begin if a grant comes between the wasted attempts', async () => {
    const { clock, overload, doomed } = createQueue()
    const wastes = [1, 2, 3, 4].map(() => doomed())
    await clock.advance(LIMIT_MS)
    for (const [i, waste] of wastes.entries()) {
      if (i === 2) overload.recordGrant(clock.now() - 10)
      waste(10)
    }
    expect(overload.isActive).toBe(false)
  })

  test('does not begin with attempts that fail while their callers have time', async () => {
    const { clock, overload, createCall } = createQueue()
    const call = createCall({ waitTime: 9_000 })
    await clock.advance(LIMIT_MS)
    for (let i = 0; i < 20; i++) overload.recordFailure(call, 0)
    expect(overload.isActive).toBe(false)
  })

  test.each([
    ['gives up', 0, true],
    ['is served', 1, false],
  ])('is prolonged only by a late caller that gives up: one that %s', async (_, leftMs, expected) => {
    const { clock, overload, join, leave, overloadAfter } = createQueue()
    await overloadAfter()
    const call = join({ waitTime: 900 })
    await clock.advance(900 - leftMs)
    leave(call)
    await clock.advance(800)
    expect(overload.isActive).toBe(expected)
    await clock.advance(100)
    expect(overload.isActive).toBe(false)
  })

  test.each([
    [13, true],
    [12, false],
  ])('that asks for 200 ms outlasts a grant within %i ms: %s', async (attemptMs, expected) => {
    const { clock, overload, overloadAfter } = createQueue()
    await overloadAfter()
    overload.recordGrant(clock.now() - attemptMs)
    expect(overload.isActive).toBe(expected)
  })

  test('doubles the time that is enough with each further attempt, up to most of the limit', async () => {
    const { clock, overload, createCall, doomed, overloadAfter } = createQueue()
    const enoughMs = () => {
      let waitTime = 1
      while (overload.isLate(createCall({ waitTime }))) waitTime += 1
      return waitTime
    }
    const wastes = [1, 2, 3, 4].map(() => doomed())
    await overloadAfter()
    const times = [enoughMs()]
    // The first of these was in flight together with the attempt before it.
    for (const [i, waste] of wastes.entries()) {
      waste(i === 0 ? 1 : 0)
      times.push(enoughMs())
    }
    expect(times).toEqual([200, 200, 400, 800, 875])
    await clock.advance(LIMIT_MS)
    await overloadAfter()
    expect(enoughMs()).toBe(200)
  })
})

describe('the time that a caller must have left', () => {
  test('is 500 ms once the overload has lasted for a whole limit', async () => {
    const { clock, overload, createCall, join, leave, overloadAfter } = createQueue()
    await overloadAfter()
    const late = join({ waitTime: 900 })
    await clock.advance(900)
    leave(late)
    const areLate = () => [499, 500].map((waitTime) => overload.isLate(createCall({ waitTime })))
    expect(areLate()).toEqual([false, false])
    await clock.advance(100)
    expect(areLate()).toEqual([true, false])
  })

  test('is less than a waitTime that its first attempt outlasts', async () => {
    const { clock, overload, createCall } = createQueue()
    const calls = [1, 2, 3].map(() => createCall({ waitTime: 40 }))
    await clock.advance(100)
    for (const call of calls) overload.recordFailure(call, clock.now() - 90)
    expect([34, 40].map((waitTime) => overload.isLate(createCall({ waitTime })))).toEqual([true, false])
  })

  test('is not changed by a very short call or by one disconnect', async () => {
    const { clock, overload, createCall, join, leave, overloadAfter } = createQueue()
    await overloadAfter()
    overload.recordGrant(clock.now() - 100)
    const [short, disconnected, patient] = [join({ waitTime: 10 }), join(ownSignal()), join(ownSignal())]
    await clock.advance(10)
    leave(short)
    disconnected.fire(TIMEOUT)
    overload.recordFailure(disconnected, clock.now() - 5)
    expect(overload.isLate(patient)).toBe(false)
    await clock.advance(500)
    expect(overload.isLate(createCall({ waitTime: 199 }))).toBe(true)
  })
})

describe('the next head of an overloaded queue', () => {
  test('is the oldest caller with enough time, and late callers follow in their order', async () => {
    const { join, overloadAfter, serve } = createQueue()
    await overloadAfter()
    const calls = [50, 100, 199, 200, 100, Infinity, 9_000].map((waitTime) => join({ waitTime }))
    expect(serve(calls)).toEqual([0, 3, 5, 6, 1, 2, 4])
  })

  test('is not chosen when another caller than the head leaves', async () => {
    const { callers, join, leave, overloadAfter } = createQueue()
    await overloadAfter()
    const calls = [9_000, 100, 9_000].map((waitTime) => join({ waitTime }))
    leave(join())
    expect([...callers]).toEqual(calls)
  })

  test("goes by a multi-lock's time, not by the short wait for its member", async () => {
    const { createCall, join, overloadAfter, serve } = createQueue()
    await overloadAfter()
    const calls = [join(), join({ waitTime: 25 }), join()]
    vi.spyOn(calls[1] as Caller, 'wholeCall', 'get').mockReturnValue(createCall({ waitTime: 2_000 }))
    expect(serve(calls)).toEqual([0, 1, 2])
  })

  test('passes the signals that are as old as those that aborted, but not much older ones', async () => {
    const { clock, join, overloadAfter, serve } = createQueue()
    const calls = [join(), join(ownSignal())]
    await clock.advance(101)
    await overloadAfter(async () => {
      calls.push(join(ownSignal()), join())
      await clock.advance(199)
      calls.push(join(ownSignal()))
      await clock.advance(1)
      calls.push(join(ownSignal()))
    }, TIMEOUT)
    expect(serve(calls)).toEqual([0, 1, 3, 5, 2, 4])
  })

  test('passes no signal if only waitTime has ended attempts', async () => {
    const { join, overloadAfter, serve } = createQueue()
    const calls: Caller[] = []
    await overloadAfter(() => calls.push(join(), join(ownSignal()), join()))
    expect(serve(calls)).toEqual([0, 1, 2])
  })

  test('never passes a caller with the same signal', async () => {
    const { join, overloadAfter, serve } = createQueue()
    const shared = ownSignal()
    const calls: Caller[] = []
    await overloadAfter(() => calls.push(join(), join(shared)), TIMEOUT)
    calls.push(join(shared), join(ownSignal()))
    expect(serve(calls)).toEqual([0, 3, 1, 2])
    const later = [join(), join(shared), join(ownSignal())]
    expect(serve(later)).toEqual([0, 1, 2])
  })

  test('is found without looking at the late callers again', async () => {
    const { overload, join, overloadAfter, serve } = createQueue()
    await overloadAfter()
    const calls = [100, 9_000].flatMap((waitTime) => Array.from({ length: 200 }, () => join({ waitTime })))
    const isLate = vi.spyOn(overload, 'isLate')
    serve(calls)
    expect(isLate.mock.calls.length).toBeLessThan(10 * calls.length)
  })
})

describe("an overloaded semaphore's next free permits", () => {
  const withSleepers = async (requests: readonly (readonly [waitTime: number, permits: number])[]) => {
    const queue = createQueue()
    const sleepers = new SleepersBySize(queue.overload)
    await queue.overloadAfter()
    const calls = requests.map(([waitTime, permits]) => queue.createCall({ waitTime }, permits))
    for (const call of calls) {
      sleepers.add(call)
      sleepers.setAsleep(call, true)
    }
    const find = (free: number) => calls.indexOf(sleepers.find(free) as Caller)
    return { ...queue, sleepers, calls: calls as [Caller, Caller, ...Caller[]], find }
  }

  test('go to a late caller only if no other request fits', async () => {
    const { sleepers, calls, find } = await withSleepers([
      [100, 1],
      [100, 1],
      [9_000, 2],
    ])
    expect([find(2), find(1), find(0)]).toEqual([2, 0, -1])
    sleepers.setAsleep(calls[0], false)
    expect(find(1)).toBe(1)
    sleepers.delete(calls[1])
    expect(find(1)).toBe(-1)
  })

  test('go in arrival order again once the overload has ended', async () => {
    const { clock, overload, find } = await withSleepers([
      [9_000, 2],
      [100, 1],
      [9_000, 1],
    ])
    expect(find(1)).toBe(2)
    overload.recordGrant(clock.now())
    expect([find(1), find(2)]).toEqual([1, 0])
  })
})
