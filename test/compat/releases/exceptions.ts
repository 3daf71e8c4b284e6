/** Lists the released tests that are exempt from the compatibility check, each with a reason. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { beforeAll, beforeEach, expect, test, type RunnerTask } from 'vitest'
import { Holdfast, type HoldfastEvents } from '../../../src/index.js'

interface Exceptions {
  /**
   * Tests that must fail because the behaviour changed on purpose, by full title, or by `group > … > title` if the
   * change affects only one group. The reason names the wrong result that was corrected, or the contradiction.
   */
  readonly changed: Readonly<Record<string, string>>
}

const CHECK_OUTSIDE_TRANSACTION =
  'it calls `check` outside a transaction, where it protects nothing; the release returned a misleading result, and the current version throws'

const PRELOAD_IN_GUARDIAN =
  'it delays the guardian through NODE_OPTIONS, which contradicts 6cf754c3: its guardian runs no preloads, and its startup-races tests check the same behaviour'

/** The exceptions by release and test file. Unlisted files have none. */
export const EXCEPTIONS: Readonly<Record<string, Exceptions>> = {
  'c336cac contracts on Redis': {
    changed: {
      'each waiter listens on a channel of its own, until it has the lock':
        'it contradicts the same test of c80bc81, in which fair waiters also subscribe to the common channel',
    },
  },
  'c80bc81 cli/moments': {
    changed: {
      'Ctrl-C ends that, and the script around it': PRELOAD_IN_GUARDIAN,
      'Ctrl-Z does not leave the lock with a command that never begins': PRELOAD_IN_GUARDIAN,
      'a lock that is lost meanwhile lets it not begin': PRELOAD_IN_GUARDIAN,
    },
  },
  'c336cac postgres/sql-guard': {
    changed: {
      'keep resources apart, and tell tokens apart up to 2^53−1': CHECK_OUTSIDE_TRANSACTION,
      'go by the name of the table': CHECK_OUTSIDE_TRANSACTION,
    },
  },
  'c336cac golden/fair-lock': {
    changed: {
      'held without a queue: the key of the lock, and after the release nothing':
        'releasing a fair lock also notifies waiters for a plain lock of that name, which adds one message on the plain lock channel',
    },
  },
}

/** Released examples that are skipped because they can fail on a busy machine. */
export const TIMING_SENSITIVE_EXAMPLES: Readonly<Record<string, string>> = {
  'cache-rebuild.ts': 'if reads are slow, the readers in two clients starve the writer in a third',
  'graceful-shutdown.ts': 'it must acquire its lock before it terminates itself 100 ms after starting',
  'long-job.ts': 'it must acquire its lock before it force-releases it 300 ms after starting',
}

/**
 * The tests of c336cac and c80bc81 that compare whole events. They fail only because fields were added, which is
 * not a break. They run with exactly those fields hidden, so all their other assertions still count.
 */
const COMPARE_WHOLE_EVENTS = [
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
]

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

/** The enumerable fields of `stats()` in the first two releases. The later ones also list `queues`. */
const FIRST_STATS = ['held', 'waiting', 'contests', 'pending', 'compensating']

/** Hides the fields that were added after a release from one of its files. Call it inside that file's `describe`. */
export function hideAddedFields(commit: string, file: string): void {
  const isFirstTwo = commit === 'c336cac' || commit === 'c80bc81'
  beforeAll(() => hideInStats(isFirstTwo ? FIRST_STATS : [...FIRST_STATS, 'queues']))
  if (!isFirstTwo || !file.includes('contract')) return
  // This file has every contract test.
  if (file === 'contract/memory')
    test('the release has every test that is listed as comparing whole events', ({ task }) => {
      expect(task.suite?.tasks.flatMap(testNames)).toEqual(expect.arrayContaining(COMPARE_WHOLE_EVENTS))
    })
  beforeEach(({ task, onTestFinished }) => {
    if (COMPARE_WHOLE_EVENTS.includes(task.name)) onTestFinished(hideInEvents())
  })
}

function testNames(task: RunnerTask): readonly string[] {
  return task.type === 'suite' ? task.tasks.flatMap(testNames) : [task.name]
}

function hide<T>(value: T, fields: readonly string[]): T {
  for (const field of fields) Object.defineProperty(value, field, { enumerable: false })
  return value
}

function hideInStats(releasedFields: readonly string[]): () => void {
  const stats = Reflect.get<Holdfast, 'stats'>(Holdfast.prototype, 'stats')
  // Not a spy, because released tests restore all spies.
  Holdfast.prototype.stats = function (this: Holdfast) {
    const result = stats.call(this)
    return hide(
      result,
      Object.keys(result).filter((field) => !releasedFields.includes(field)),
    )
  }
  return () => {
    Holdfast.prototype.stats = stats
  }
}

/** Hides the added fields on each event object, which the test's own listeners also receive. */
function hideInEvents(): () => void {
  const listeners = Object.entries(ADDED_TO_EVENTS).map(
    ([channel, fields]) => [channel, (event: unknown) => hide(event, fields)] as const,
  )
  for (const [channel, listener] of listeners) subscribe(channel, listener)
  return () => {
    for (const [channel, listener] of listeners) unsubscribe(channel, listener)
  }
}
