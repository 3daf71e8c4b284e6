/** Tests the checker for unleased semaphores on synthetic histories. */
import { expect, test } from 'vitest'
import { BARE, TOTAL } from '../../../safety/bare-permits.js'
import { mayRemain } from '../../../safety/tidiness.js'
import { Chronicle } from './chronicle.js'

const semaphore = `${BARE}1.1#1`

/** A round from 10 to 80 ms, with at most `most` permits in use and `left` available at the end. */
const used = (most: number, left: number): Chronicle =>
  new Chronicle().process(80, '1.1', { is: 'semaphore', semaphore, from: 10, most, overMs: 0, left })

test('the checker accepts a round that uses all permits and returns them', () => {
  expect(used(TOTAL, TOTAL).found).toEqual([])
})

test.each([
  ['more permits were in use than exist', TOTAL + 1, TOTAL],
  ['a permit is missing at the end', TOTAL, TOTAL - 1],
  ['a permit was returned twice', TOTAL, TOTAL + 1],
])('the checker reports a round in which %s', (_what, most, left) => {
  expect(used(most, left).found).toEqual(['bare'])
})

test('data loss excuses a missing permit only if it happens during the round', () => {
  const lost = (from: number, to: number): Chronicle =>
    used(TOTAL, TOTAL - 1).world(to, { is: 'wiped', from })
  expect(lost(20, 30).found).toEqual([])
  expect(lost(1, 9).found).toEqual(['bare'])
})

test('an unleased semaphore may remain after the run only if it has a TTL', () => {
  expect(mayRemain([], { key: semaphore, ttlMs: 90_000 })).toBe(true)
  expect(mayRemain([], { key: semaphore, ttlMs: -1 })).toBe(false)
})
