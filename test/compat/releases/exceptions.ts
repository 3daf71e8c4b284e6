/** Tests of the release that are no part of the promise, by file, each with the reason. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { beforeEach, expect, test, vi, type RunnerTask } from 'vitest'
import { Holdfast, type HoldfastEvents } from '../../../src/index.js'

interface Exceptions {
  /**
   * By their name: what today's build does otherwise on purpose, and why a program that was written for the release
   * does not suffer from it. They have to fail.
   */
  readonly changed: Readonly<Record<string, string>>
  /** By a part of their name: what cannot be told on a busy machine. They do not run. */
  readonly timingSensitive: Readonly<Record<string, string>>
  /** Whole groups, by their name, for the same reason. */
  readonly timingSensitiveGroups?: Readonly<Record<string, string>>
}

const SHORT_LEASE = 'a lease of 1.8 to 3 s ends when the process has to stand still for that long'

const ASSUMES_SUBSCRIBED =
  'it takes for granted that a waiter has subscribed, and looked once more, 20 ms after its first wake-up'
const CHECK_OUTSIDE_TRANSACTION =
  'it calls `check` outside of a transaction, which guards nothing: the answer was wrong, and is now an error'

/** Files that are not named have none. */
export const EXCEPTIONS: Readonly<Record<string, Exceptions>> = {
  'contract/ioredis6': {
    changed: {},
    timingSensitive: {
      'by the message of the release': ASSUMES_SUBSCRIBED,
      'by the message of a forced release': ASSUMES_SUBSCRIBED,
    },
    timingSensitiveGroups: {
      'in the course of time':
        'all of its tests run at once, with leases and waits of 40 to 1,000 ms. They run in memory, where the tests move ' +
        'the clock. One of them tries nothing there, and is of the past: a fair waiter listens on the common channel, too',
    },
  },
  'postgres/sql-guard': {
    changed: {
      'keep resources apart, and tell tokens apart up to 2^53−1': CHECK_OUTSIDE_TRANSACTION,
      'go by the name of the table': CHECK_OUTSIDE_TRANSACTION,
    },
    timingSensitive: {},
  },
  'golden/fair-lock': {
    changed: {
      'held without a queue: the key of the lock, and after the release nothing':
        'the release also tells those who wait for a plain lock of that name: one message more, on the channel of plain locks',
    },
    timingSensitive: {},
  },
  'golden/locks': {
    changed: {},
    timingSensitive: {
      'three periods of renewal': SHORT_LEASE,
      'a Java program takes it by force': SHORT_LEASE,
      'a lost message costs no more than the pause between two looks':
        'it takes for granted that a waiter listens before it looks by itself',
    },
  },
  'golden/read-write-lock': {
    changed: {},
    timingSensitive: {
      'our renewal raises our own holds only': SHORT_LEASE,
      'its renewal cuts the time of all to its own': SHORT_LEASE,
      'force from its side': SHORT_LEASE,
      'a reader of its own that died': 'its lease of 300 ms may end before ours begins',
    },
  },
}

/** Examples that cannot be told from broken ones on a busy machine. */
export const TIMING_SENSITIVE_EXAMPLES: Readonly<Record<string, string>> = {
  'cache-rebuild.ts':
    'its readers, in two clients, leave the writer of a third no gap where each read takes long',
  'graceful-shutdown.ts': 'it ends itself 100 ms after its start, by when it must have its lock',
  'long-job.ts': 'it frees its own lock by force 300 ms after its start, by when it must have it',
}

/**
 * Tests that compare a whole `stats()` result or event, by name. They fail only because fields were added, which is
 * not a break. They run with exactly those fields hidden, so all their other assertions still count.
 */
const COMPARE_WHOLE: Readonly<Record<'stats' | 'events', readonly string[]>> = {
  stats: [
    'locks of different names do not wait for each other',
    'after drain aborts the leases of acquire() and releases them',
    'closing ends the waiting',
    'MultiLock: nothing is left of an attempt whose time is over',
    'a lock object costs nothing until it is used',
    'everything is 0 when idle',
    'and writers that wait are turned away by closing, and nothing is left of them',
    'leaves nothing behind in the process',
    'nothing is left of them afterwards',
    'waits no longer than waitTime, and leaves nothing behind',
  ],
  events: [
    'a grant and a release',
    'events tell of waiting, and its end in vain',
    'waiting in line behind another call of the process',
    'an abort',
    'by the message of the release',
    'a loss is told at the next renewal when somebody else has the lock',
    'a loss is told at the next renewal when the key was removed',
    'a loss is told at the next renewal when other data is under the name',
    'a failure',
    'events tell of renewals, with the slack that was left',
    'events tell of a loss and the outcome of the release after it',
  ],
}

/** The fields that were added to the events which those tests compare. */
const ADDED_TO_EVENTS: { readonly [Name in keyof HoldfastEvents]?: readonly (keyof HoldfastEvents[Name])[] } =
  {
    'holdfast:acquire:start': ['type', 'engine', 'call'],
    'holdfast:acquire:wait': ['type', 'engine', 'call'],
    'holdfast:acquire:granted': ['type', 'engine', 'call', 'token'],
    'holdfast:acquire:timeout': ['type', 'engine', 'call'],
    'holdfast:acquire:aborted': ['type', 'engine', 'call'],
    'holdfast:acquire:failed': ['type', 'engine', 'call'],
    'holdfast:renew:ok': ['type', 'engine'],
    'holdfast:lost': ['type', 'engine', 'held'],
    'holdfast:release': ['type', 'engine'],
    'holdfast:wakeup': ['type', 'engine', 'call'],
  }

/** Applies `COMPARE_WHOLE` to one file of the release. Call it inside that file's `describe`. */
export function hideAddedFields(file: string): void {
  if (!file.startsWith('contract/')) return
  // This file has every contract test.
  if (file === 'contract/memory')
    test('has all tests that compare whole objects', ({ task }) => {
      const names = task.suite?.tasks.flatMap(testNames)
      expect(names).toEqual(expect.arrayContaining(Object.values(COMPARE_WHOLE).flat()))
    })
  beforeEach(({ task, onTestFinished }) => {
    if (COMPARE_WHOLE.stats.includes(task.name)) onTestFinished(hideInStats())
    if (COMPARE_WHOLE.events.includes(task.name)) onTestFinished(hideInEvents())
  })
}

function testNames(task: RunnerTask): readonly string[] {
  return task.type === 'suite' ? task.tasks.flatMap(testNames) : [task.name]
}

function hide<T>(value: T, fields: readonly string[]): T {
  for (const field of fields) Object.defineProperty(value, field, { enumerable: false })
  return value
}

/** Counted, because some tests run concurrently. */
let hidingInStats = 0

function hideInStats(): () => void {
  const stats = Reflect.get<Holdfast, 'stats'>(Holdfast.prototype, 'stats')
  const spy = vi.spyOn(Holdfast.prototype, 'stats')
  if (hidingInStats++ === 0)
    spy.mockImplementation(function (this: Holdfast) {
      return hide(stats.call(this), ['queues'])
    })
  return () => {
    if (--hidingInStats === 0) spy.mockRestore()
  }
}

/** The test's own listeners receive the same event objects. */
function hideInEvents(): () => void {
  const listeners = Object.entries(ADDED_TO_EVENTS).map(
    ([channel, fields]) => [channel, (event: unknown) => hide(event, fields)] as const,
  )
  for (const [channel, listener] of listeners) subscribe(channel, listener)
  return () => {
    for (const [channel, listener] of listeners) unsubscribe(channel, listener)
  }
}
