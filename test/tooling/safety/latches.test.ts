/** What the safety run says of latches, on histories that are good and bad on purpose. */
import { expect, test } from 'vitest'
import { mayRemain } from '../../../safety/tidiness.js'
import { Chronicle } from './chronicle.js'

const latch = 'latch of 1.1#1'

/** Counted down from 10 on; the last time at 50. */
const opened = (openedAt: number | null): Chronicle =>
  new Chronicle().process(80, '1.1', { is: 'latch', latch, from: 10, lastAt: 50, openedAt })

test('a latch that opens with the last count-down is good', () => {
  expect(opened(51).found).toEqual([])
})

test.each([
  ['before the last count-down', 49],
  ['never', null],
])('one that opens %s is found', (_when, at) => {
  expect(opened(at).found).toEqual(['latch'])
})

test('unless a server has lost data meanwhile, and not before or after', () => {
  const lost = (from: number, to: number): Chronicle => opened(49).world(to, { is: 'wiped', from })
  expect(lost(20, 30).found).toEqual([])
  expect(lost(1, 9).found).toEqual(['latch'])
  expect(lost(81, 90).found).toEqual(['latch'])
  expect(opened(null).world(30, { is: 'rolled-back', from: 20, why: 'renewals' }).found).toEqual([])
})

test('of a latch its number may be left, and notes that end by themselves', () => {
  expect(mayRemain([], { key: latch, ttlMs: -1 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: 50_000 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: -1 })).toBe(false)
})
