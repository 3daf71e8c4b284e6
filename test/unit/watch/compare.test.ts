import { describe, expect, test } from 'vitest'
import type { KeySnapshot } from '../../../src/engine/operations.ts'
import {
  ABSENT,
  findDifferences,
  addNotification,
  toObservation,
  NO_NOTIFICATIONS,
  type NotificationSummary,
} from '../../../src/watch/compare.ts'

const snapshot = (fingerprint: string, ttlMs = -1, exact = true): KeySnapshot => ({
  type: 'string',
  fingerprint,
  exact,
  ttlMs,
})
const notified = (...events: string[]): NotificationSummary =>
  events.reduce(addNotification, NO_NOTIFICATIONS)
/** Describes the changes between a snapshot taken at 1,000 ms and one taken at 2,000 ms. */
const changesBetween = (before: KeySnapshot, after: KeySnapshot, ...events: string[]): string[] =>
  findDifferences(toObservation(before, 1_000, 1_010), {
    snapshot: after,
    notified: notified(...events),
    receivedAtMs: 2_000,
  }).map(({ event, created, snapshot: { fingerprint } }) => `${created ? 'create' : event} ${fingerprint}`)

describe('differences() compares two snapshots without notifications', () => {
  test.each([
    ['reports nothing for an unchanged value', snapshot('a'), snapshot('a'), []],
    ['reports nothing if only the TTL changed', snapshot('a', 5_000), snapshot('a', 90_000), []],
    ['reports a change for a different value', snapshot('a'), snapshot('b'), ['change b']],
    [
      'reports a change for a different type',
      snapshot('a'),
      { ...snapshot('a'), type: 'hash' },
      ['change a'],
    ],
    [
      'reports a change for a value that grew too large to compare exactly',
      snapshot('a'),
      snapshot('a', -1, false),
      ['change a'],
    ],
    ['reports the creation of a new key', ABSENT, snapshot('a'), ['create a']],
    ['reports nothing for a key that stays absent', ABSENT, ABSENT, []],
    ['reports a deletion for a missing key that had no TTL', snapshot('a'), ABSENT, ['delete a']],
    [
      'reports a deletion for a missing key whose TTL had not run out',
      snapshot('a', 1_003),
      ABSENT,
      ['delete a'],
    ],
    [
      'reports an expiry for a missing key whose TTL just ran out',
      snapshot('a', 1_000),
      ABSENT,
      ['expire a'],
    ],
    [
      'reports an expiry for a missing key whose TTL ran out earlier',
      snapshot('a', 10),
      ABSENT,
      ['expire a'],
    ],
  ] as const)('%s', (_title, before, after, expected) => {
    expect(changesBetween(before, after)).toEqual(expected)
  })
})

describe('differences() combines snapshots with keyspace notifications', () => {
  test.each([
    [
      'reports a notified expiry even if the last known TTL had not run out',
      snapshot('a', 90_000),
      ABSENT,
      ['set', 'expired'],
      ['expire a'],
    ],
    [
      'reports a notified deletion even if the TTL had run out',
      snapshot('a', 1_000),
      ABSENT,
      ['del'],
      ['delete a'],
    ],
    ['reports an eviction as a deletion', snapshot('a', 1_000), ABSENT, ['evicted'], ['delete a']],
    ['reports a rename as a deletion', snapshot('a'), ABSENT, ['rename_from'], ['delete a']],
    [
      'reports both events for a key that was deleted and recreated',
      snapshot('a'),
      snapshot('a'),
      ['del', 'set'],
      ['delete a', 'create a'],
    ],
    [
      'reports both events for a key that expired and was recreated',
      snapshot('a'),
      snapshot('b'),
      ['expired', 'set'],
      ['expire a', 'create b'],
    ],
    [
      'reports the expiry of a key that existed only between the snapshots',
      ABSENT,
      ABSENT,
      ['set', 'expire', 'expired'],
      ['expire '],
    ],
    ['ignores a late notification of a deletion that was already seen', ABSENT, ABSENT, ['del'], []],
    ['ignores a write that left the value unchanged', snapshot('a'), snapshot('a'), ['set'], []],
    [
      'reports a write to a sampled value as a change',
      snapshot('a', -1, false),
      snapshot('a', -1, false),
      ['hset'],
      ['change a'],
    ],
    [
      'reports nothing if only the TTL changed',
      snapshot('a', -1, false),
      snapshot('a', 9, false),
      ['expire', 'persist'],
      [],
    ],
    [
      'ignores a new consumer of a stream',
      snapshot('a', -1, false),
      snapshot('a', -1, false),
      ['xgroup-createconsumer'],
      [],
    ],
  ] as const)('%s', (_title, before, after, events, expected) => {
    expect(changesBetween(before, after, ...events)).toEqual(expected)
  })
})
