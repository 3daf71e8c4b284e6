/** What the safety run says of permits without owners, on histories that are good and bad on purpose. */
import { expect, test } from 'vitest'
import { BARE, TOTAL } from '../../../safety/bare-permits.js'
import { mayRemain } from '../../../safety/tidiness.js'
import { Chronicle } from './chronicle.js'

const semaphore = `${BARE}1.1#1`

/** Used from 10 to 80. */
const used = (most: number, left: number): Chronicle =>
  new Chronicle().process(80, '1.1', { is: 'semaphore', semaphore, from: 10, most, overMs: 0, left })

test('permits that were all out, and are all back, are good', () => {
  expect(used(TOTAL, TOTAL).found).toEqual([])
})

test.each([
  ['more were out than there are', TOTAL + 1, TOTAL],
  ['one is missing', TOTAL, TOTAL - 1],
  ['one came back twice', TOTAL, TOTAL + 1],
])('%s: that is found', (_what, most, left) => {
  expect(used(most, left).found).toEqual(['bare'])
})

test('unless a server has lost data meanwhile, and not before', () => {
  const lost = (from: number, to: number): Chronicle =>
    used(TOTAL, TOTAL - 1).world(to, { is: 'wiped', from })
  expect(lost(20, 30).found).toEqual([])
  expect(lost(1, 9).found).toEqual(['bare'])
})

test('the number of a worker that was killed may be left as long as it ends by itself', () => {
  expect(mayRemain([], { key: semaphore, ttlMs: 90_000 })).toBe(true)
  expect(mayRemain([], { key: semaphore, ttlMs: -1 })).toBe(false)
})
