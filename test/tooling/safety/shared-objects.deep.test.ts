/** Tests the checkers for shared latches and semaphores on synthetic histories. */
import { expect, test } from 'vitest'
import { TOTAL_PERMITS } from '../../../safety/workloads/unleased-permits.ts'
import { SHARED_LATCH_COUNT } from '../../../safety/workloads/shared-objects.ts'
import { Scenario } from './scenario.ts'

const latch = 'latch of all#1'
const semaphore = 'unleased permits of all#1'

/** Two workers count down `times` times in all, 1 ms apart. A third worker waits from 40 and passes at 100. */
const counted = (times: number): Scenario => {
  const scenario = new Scenario()
  for (let i = 0; i < times; i++)
    scenario.process(50 + i, `${String((i % 2) + 1)}.1`, { is: 'counted', latch })
  return scenario.process(101, '3.1', { is: 'opened', latch, from: 40, at: 100 })
}

/** One worker holds all but one permit from 10 to 30. Another holds `permits` from `from` to 60. */
const used = (from: number, permits: number): Scenario =>
  new Scenario()
    .process(30, '1.1', { is: 'used', semaphore, permits: TOTAL_PERMITS - 1, invokedAt: 5, from: 10, to: 30 })
    .process(60, '2.1', { is: 'used', semaphore, permits, invokedAt: from - 5, from, to: 60 })

test('the checker reports a shared latch that opens before its last count-down was sent', () => {
  expect(counted(SHARED_LATCH_COUNT).failedChecks).toEqual([])
  expect(counted(SHARED_LATCH_COUNT - 1).failedChecks).toEqual(['latch'])
  const after = counted(SHARED_LATCH_COUNT - 1).process(100.5, '1.1', { is: 'counted', latch })
  expect(after.failedChecks).toEqual(['latch'])
})

test('the checker adds up the permits that different workers hold at the same time', () => {
  expect(used(20, 1).failedChecks).toEqual([])
  expect(used(20, 2).failedChecks).toEqual(['unleased'])
  expect(used(30, 2).failedChecks).toEqual([])
})

test('the checker tolerates a violation when the server lost data while the shared semaphore or latch was in use', () => {
  const lost = { is: 'wiped', why: 'flushed', from: 20 } as const
  expect(used(20, 2).coordinator(25, lost).failedChecks).toEqual([])
  expect(counted(1).coordinator(70, { ...lost, from: 60 }).failedChecks).toEqual([])
  // A loss before the first reply counts too, because the command may already have run.
  expect(used(20, 2).coordinator(8, { ...lost, from: 6 }).failedChecks).toEqual([])
  expect(counted(1).coordinator(48, { ...lost, from: 42 }).failedChecks).toEqual([])
  // A loss before the first command excuses nothing.
  expect(used(20, 2).coordinator(4, { ...lost, from: 2 }).failedChecks).toEqual(['unleased'])
  expect(counted(1).coordinator(39, { ...lost, from: 38 }).failedChecks).toEqual(['latch'])
})
