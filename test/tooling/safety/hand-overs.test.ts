/** What the safety run says of releases that somebody waits for, on histories that are good and bad on purpose. */
import { expect, test } from 'vitest'
import { handOverTimes, MESSAGES_LOST } from '../../../safety/hand-overs.js'
import { Chronicle } from './chronicle.js'

const lock = 'handed on by 1.1: lock'

/** Released at 1,000; told when it is over, or after 5 s. */
const handed = (grantedAt: number | null): Chronicle =>
  new Chronicle().process(grantedAt ?? 6_000, '1.1', {
    ...{ is: 'handed', lock, from: 900, releasedAt: 1_000, grantedAt },
  })

test('a waiter that is let in at once is good', () => {
  expect(handed(1_002).found).toEqual([])
  expect(handOverTimes(handed(1_002).story)).toEqual({ count: 1, p50: 2, p99: 2, max: 2 })
})

test.each([
  ['at its next look', 4_000],
  ['never', null],
])('one that is let in %s is found', (_when, at) => {
  expect(handed(at).found).toEqual(['wakeup'])
})

test('unless something was broken meanwhile, or a moment ago', () => {
  expect(handed(4_000).fault(500, 2_500).found).toEqual([])
  expect(handed(4_000).fault(500, 2_500, '2.1').found).toEqual(['wakeup'])
  expect(handed(null).fault(500, 1_500).found).toEqual(['wakeup'])
  expect(handed(4_000).process(3_900, '1.1', { is: 'stall', from: 1_001 }).found).toEqual([])
  expect(handOverTimes(handed(4_000).fault(500, 2_500).story)).toBeUndefined()
})

test('or its message was lost for good', () => {
  expect(handed(null).fault(500, 1_500, null, MESSAGES_LOST).found).toEqual([])
  expect(handed(null).fault(1_100, 1_500, null, MESSAGES_LOST).found).toEqual(['wakeup'])
})

test('or a server has lost data', () => {
  const lost = handed(4_000).world(950, { is: 'wiped', from: 940 })
  expect(lost.found).toEqual([])
})
