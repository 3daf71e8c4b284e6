import { describe, expect, test } from 'vitest'
import type { KeySnapshot } from '../../../src/engine/operations.js'
import {
  ABSENT,
  differences,
  addNotification,
  toObservation,
  NO_NOTIFICATIONS,
  type NotificationSummary,
} from '../../../src/watch/compare.js'

const snapshot = (mark: string, ttlMs = -1, exact = true): KeySnapshot => ({
  type: 'string',
  fingerprint: mark,
  exact,
  ttlMs,
})
const notified = (...events: string[]): NotificationSummary =>
  events.reduce(addNotification, NO_NOTIFICATIONS)
/** What happened between a look at 1 000 and one at 2 000, in words. */
const between = (was: KeySnapshot, is: KeySnapshot, ...events: string[]): string[] =>
  differences(toObservation(was, 1_000, 1_010), {
    snapshot: is,
    notified: notified(...events),
    receivedAtMs: 2_000,
  }).map(({ event, created, snapshot: { fingerprint: mark } }) => `${created ? 'create' : event} ${mark}`)

describe('by the looks alone', () => {
  test.each([
    ['the same value', snapshot('a'), snapshot('a'), []],
    ['another time to live', snapshot('a', 5_000), snapshot('a', 90_000), []],
    ['another value', snapshot('a'), snapshot('b'), ['change b']],
    ['another type', snapshot('a'), { ...snapshot('a'), type: 'hash' }, ['change a']],
    ['a value that has grown too large', snapshot('a'), snapshot('a', -1, false), ['change a']],
    ['a new key', ABSENT, snapshot('a'), ['create a']],
    ['no key', ABSENT, ABSENT, []],
    ['a key that is gone', snapshot('a'), ABSENT, ['delete a']],
    ['one that had long to live', snapshot('a', 1_003), ABSENT, ['delete a']],
    ['one whose time is over', snapshot('a', 1_000), ABSENT, ['expire a']],
    ['one whose time was over before', snapshot('a', 10), ABSENT, ['expire a']],
  ] as const)('%s', (_what, was, is, told) => {
    expect(between(was, is)).toEqual(told)
  })
})

describe('with what was heard', () => {
  test.each([
    ['an end before its time', snapshot('a', 90_000), ABSENT, ['set', 'expired'], ['expire a']],
    ['a removal at the end of its time', snapshot('a', 1_000), ABSENT, ['del'], ['delete a']],
    ['an eviction', snapshot('a', 1_000), ABSENT, ['evicted'], ['delete a']],
    ['a new name', snapshot('a'), ABSENT, ['rename_from'], ['delete a']],
    ['gone and back', snapshot('a'), snapshot('a'), ['del', 'set'], ['delete a', 'create a']],
    [
      'expired and back as another',
      snapshot('a'),
      snapshot('b'),
      ['expired', 'set'],
      ['expire a', 'create b'],
    ],
    ['come and gone in between', ABSENT, ABSENT, ['set', 'expire', 'expired'], ['expire ']],
    ['the late word of a removal that was seen', ABSENT, ABSENT, ['del'], []],
    ['a write that changed nothing', snapshot('a'), snapshot('a'), ['set'], []],
    [
      'a write to a sampled value',
      snapshot('a', -1, false),
      snapshot('a', -1, false),
      ['hset'],
      ['change a'],
    ],
    ['another time to live', snapshot('a', -1, false), snapshot('a', 9, false), ['expire', 'persist'], []],
    [
      'a reader of a stream',
      snapshot('a', -1, false),
      snapshot('a', -1, false),
      ['xgroup-createconsumer'],
      [],
    ],
  ] as const)('%s', (_what, was, is, events, told) => {
    expect(between(was, is, ...events)).toEqual(told)
  })
})
