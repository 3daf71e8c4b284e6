/** Tests the latch check on synthetic histories. */
import { expect, test } from 'vitest'
import { mayRemain } from '../../../safety/tidiness.js'
import { Chronicle } from './chronicle.js'

const latch = 'latch of 1.1#1'

/** A latch is counted down from 10 on, for the last time at 50. */
const opened = (openedAt: number | null): Chronicle =>
  new Chronicle().process(80, '1.1', { is: 'latch', latch, from: 10, lastAt: 50, openedAt })

test('the latch check accepts a latch that opens after its last count-down', () => {
  expect(opened(51).found).toEqual([])
})

test.each([
  ['opens before its last count-down', 49],
  ['never opens', null],
])('the latch check reports a latch that %s', (_when, at) => {
  expect(opened(at).found).toEqual(['latch'])
})

test('data loss excuses a latch only if it happens during the round', () => {
  const lost = (from: number, to: number): Chronicle => opened(49).world(to, { is: 'wiped', from })
  expect(lost(20, 30).found).toEqual([])
  expect(lost(1, 9).found).toEqual(['latch'])
  expect(lost(81, 90).found).toEqual(['latch'])
  expect(opened(null).world(30, { is: 'rolled-back', from: 20, why: 'renewals' }).found).toEqual([])
})

test("a latch's counter may remain after the run, but its idempotency records need a TTL", () => {
  expect(mayRemain([], { key: latch, ttlMs: -1 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: 50_000 })).toBe(true)
  expect(mayRemain([], { key: `holdfast_request:{${latch}}:x`, ttlMs: -1 })).toBe(false)
})
