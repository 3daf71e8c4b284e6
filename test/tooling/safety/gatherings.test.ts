/** What the safety run says of latches and permits that all workers share, on histories that are good and bad on purpose. */
import { expect, test } from 'vitest'
import { TOTAL } from '../../../safety/bare-permits.js'
import { STEPS } from '../../../safety/gatherings.js'
import { Chronicle } from './chronicle.js'

const latch = 'latch of all#1'
const semaphore = 'bare permits of all#1'

/** Counted down so often by two workers, one millisecond after the other; one who waits from 40 on is let through at 100. */
const counted = (times: number): Chronicle => {
  const chronicle = new Chronicle()
  for (let i = 0; i < times; i++)
    chronicle.process(50 + i, `${String((i % 2) + 1)}.1`, { is: 'counted', latch })
  return chronicle.process(101, '3.1', { is: 'opened', latch, from: 40, at: 100 })
}

/** Two workers, each with so many permits. */
const used = (from: number, permits: number): Chronicle =>
  new Chronicle()
    .process(30, '1.1', { is: 'used', semaphore, permits: TOTAL - 1, invokedAt: 5, from: 10, to: 30 })
    .process(60, '2.1', { is: 'used', semaphore, permits, invokedAt: from - 5, from, to: 60 })

test('a latch opens with the last count-down that was sent, and not with the one before', () => {
  expect(counted(STEPS).found).toEqual([])
  expect(counted(STEPS - 1).found).toEqual(['latch'])
  const after = counted(STEPS - 1).process(100.5, '1.1', { is: 'counted', latch })
  expect(after.found).toEqual(['latch'])
})

test('permits of two workers add up', () => {
  expect(used(20, 1).found).toEqual([])
  expect(used(20, 2).found).toEqual(['bare'])
  expect(used(30, 2).found).toEqual([])
})

test('unless a server has lost data meanwhile', () => {
  const lost = { is: 'wiped', from: 20 } as const
  expect(used(20, 2).world(25, lost).found).toEqual([])
  expect(counted(1).world(70, { ...lost, from: 60 }).found).toEqual([])
  // Be it before the first answer: the question was executed before that.
  expect(used(20, 2).world(8, { ...lost, from: 6 }).found).toEqual([])
  expect(counted(1).world(48, { ...lost, from: 42 }).found).toEqual([])
  // What was lost before anybody came excuses nothing.
  expect(used(20, 2).world(4, { ...lost, from: 2 }).found).toEqual(['bare'])
  expect(counted(1).world(39, { ...lost, from: 38 }).found).toEqual(['latch'])
})
