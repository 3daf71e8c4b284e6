/** Tests the latch check on synthetic histories, and the time limit of its workload. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { mayRemain } from '../../../safety/checks/leftovers.ts'
import { latchRound } from '../../../safety/workloads/latches.ts'
import { connect, ManualClock } from '../../../src/index.ts'
import { Scenario } from './scenario.ts'

const latch = 'latch of 1.1#1'

/** A latch is counted down from 10 on, for the last time at 50. */
const opened = (openedAt: number | null): Scenario =>
  new Scenario().process(80, '1.1', { is: 'latch', latch, from: 10, lastAt: 50, openedAt })

test('the latch check accepts a latch that opens after its last count-down', () => {
  expect(opened(51).failedChecks).toEqual([])
})

test.each([
  ['opens before its last count-down', 49],
  ['never opens', null],
])('the latch check reports a latch that %s', (_when, at) => {
  expect(opened(at).failedChecks).toEqual(['latch'])
})

test('the latch check tolerates a violation only when the server lost data while the latch was in use', () => {
  const lost = (from: number, to: number): Scenario =>
    opened(49).coordinator(to, { is: 'wiped', why: 'flushed', from })
  expect(lost(20, 30).failedChecks).toEqual([])
  expect(lost(1, 9).failedChecks).toEqual(['latch'])
  expect(lost(81, 90).failedChecks).toEqual(['latch'])
  expect(opened(null).coordinator(30, { is: 'rolled-back', from: 20, why: 'renewals' }).failedChecks).toEqual(
    [],
  )
})

test.for([
  ['opens if each count-down takes 15 s', 4, true],
  ['does not open if a count-down is lost', 3, false],
] as const)('the workload records that a latch %s', async ([, appliedCount, isOpen]) => {
  const clock = new ManualClock()
  const holdfast = await connect('memory:', { clock })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  const slowLatch = holdfast.countDownLatch(latch)
  const countDown = slowLatch.countDown.bind(slowLatch)
  let sentCount = 0
  vi.spyOn(holdfast, 'countDownLatch').mockReturnValue(slowLatch)
  vi.spyOn(slowLatch, 'countDown').mockImplementation(async () => {
    await new Promise((resolve) => setTimeout(resolve, 15_000))
    return ++sentCount <= appliedCount ? countDown() : 0
  })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const round = latchRound(holdfast, latch)
  for (let second = 0; second < 90; second++) {
    await clock.advance(1_000)
    await vi.advanceTimersByTimeAsync(1_000)
  }
  expect((await round)?.openedAt).toEqual(isOpen ? expect.any(Number) : null)
})

test("a latch's counter may remain after the safety run, but its idempotency records need a TTL", () => {
  expect(mayRemain([], { key: latch, ttlMs: -1 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: 50_000 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: -1 })).toBe(false)
})
