/** Tests the wake-up check on synthetic histories. */
import { expect, test } from 'vitest'
import { LOST_NOTIFICATIONS_FAULT_NAME } from '../../../safety/workloads/hand-overs.ts'
import { Scenario } from './scenario.ts'

const lock = 'handed on by 1.1: lock'

/** A lock is released at 1,000. The event is recorded at the waiter's grant, or 5 s later if there is none. */
const handed = (grantedAt: number | null): Scenario =>
  new Scenario().process(grantedAt ?? 6_000, '1.1', {
    ...{ is: 'handed', lock, from: 900, releasedAt: 1_000, grantedAt },
  })

test('the wake-up check accepts a waiter that gets the lock immediately after the release', () => {
  expect(handed(1_002).failedChecks).toEqual([])
})

test.each([
  ['gets the lock only at its next poll', 4_000],
  ['never gets the lock', null],
])('the wake-up check reports a waiter that %s', (_when, at) => {
  expect(handed(at).failedChecks).toEqual(['wakeup'])
})

test('the wake-up check tolerates a late wake-up when a fault or a stall recently affected the waiter', () => {
  expect(handed(4_000).fault(500, 2_500).failedChecks).toEqual([])
  expect(handed(4_000).fault(500, 2_500, '2.1').failedChecks).toEqual(['wakeup'])
  expect(handed(null).fault(500, 1_500).failedChecks).toEqual(['wakeup'])
  expect(handed(4_000).process(3_900, '1.1', { is: 'stall', from: 1_001 }).failedChecks).toEqual([])
})

test('the wake-up check tolerates a late wake-up only if notifications were dropped at the release', () => {
  expect(handed(null).fault(500, 1_500, null, LOST_NOTIFICATIONS_FAULT_NAME).failedChecks).toEqual([])
  expect(handed(null).fault(1_100, 1_500, null, LOST_NOTIFICATIONS_FAULT_NAME).failedChecks).toEqual([
    'wakeup',
  ])
})

test('the wake-up check tolerates a late wake-up when the server lost data', () => {
  const lost = handed(4_000).coordinator(950, { is: 'wiped', why: 'flushed', from: 940 })
  expect(lost.failedChecks).toEqual([])
})
