/** Tests the checker for unleased semaphores on synthetic histories. */
import { expect, test } from 'vitest'
import { UNLEASED_PREFIX, TOTAL_PERMITS } from '../../../safety/workloads/unleased-permits.ts'
import { mayRemain } from '../../../safety/checks/leftovers.ts'
import { Scenario } from './scenario.ts'

const semaphore = `${UNLEASED_PREFIX}1.1#1`

/** A round from 10 to 80 ms, with at most `most` permits in use and `left` available at the end. */
const used = (most: number, left: number): Scenario =>
  new Scenario().process(80, '1.1', { is: 'semaphore', semaphore, from: 10, most, overMs: 0, left })

test('the checker accepts a semaphore whose permits are all used and then all returned', () => {
  expect(used(TOTAL_PERMITS, TOTAL_PERMITS).failedChecks).toEqual([])
})

test.each([
  ['more permits were in use than exist', TOTAL_PERMITS + 1, TOTAL_PERMITS],
  ['a permit is missing at the end', TOTAL_PERMITS, TOTAL_PERMITS - 1],
  ['a permit was returned twice', TOTAL_PERMITS, TOTAL_PERMITS + 1],
])('the checker reports a semaphore without leases when %s', (_what, most, left) => {
  expect(used(most, left).failedChecks).toEqual(['unleased'])
})

test('the checker tolerates a missing permit only when the server lost data while the semaphore was in use', () => {
  const lost = (from: number, to: number): Scenario =>
    used(TOTAL_PERMITS, TOTAL_PERMITS - 1).coordinator(to, { is: 'wiped', why: 'flushed', from })
  expect(lost(20, 30).failedChecks).toEqual([])
  expect(lost(1, 9).failedChecks).toEqual(['unleased'])
})

test('the key of a semaphore without leases may remain after the safety run only if it has a TTL', () => {
  expect(mayRemain([], { key: semaphore, ttlMs: 90_000 })).toBe(true)
  expect(mayRemain([], { key: semaphore, ttlMs: -1 })).toBe(false)
})
