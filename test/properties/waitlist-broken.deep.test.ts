import { describe } from 'vitest'
import { expectDisagreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { openWaitlistHarness } from './waitlist-harness.ts'
import { WAITLISTED } from './waitlist-history.ts'

const MUTANTS: readonly (readonly [
  what: string,
  keyof typeof WAITLISTED,
  script: string,
  from: string,
  to: string,
])[] = [
  ['a lock ignores the waitlist', 'lock', 'lock/acquire', 'first ~= waiter', 'false'],
  ['a fenced lock ignores the waitlist', 'fencedLock', 'fenced/acquire', 'first ~= waiter', 'false'],
  ['a mutex ignores the waitlist', 'mutex', 'mutex/acquire', 'first ~= waiter', 'false'],
  ['a write lock ignores the waitlist', 'writeLock', 'write/acquire', 'first ~= waiter', 'false'],
  ['an acquire without a waiter yields', 'lock', 'lock/acquire', `waiter ~= '' and`, ''],
  ['waiters do not age', 'lock', 'lock/waitlist', 'tonumber(ms) - ttlMs', 'tonumber(ms) - TTL_MS'],
  ['a second refusal adds an entry', 'lock', 'lock/waitlist', 'if not index then', 'if true then'],
  [
    'a silent first waiter is not asked',
    'lock',
    'lock/waitlist',
    `== 'reserved' or isSilent`,
    `== 'reserved'`,
  ],
  ['a free lock is no reason to ask', 'lock', 'lock/waitlist', `event == 'reserved' or `, ''],
  [
    'the first waiter has no time to answer',
    'lock',
    'lock/waitlist',
    'quietMs >= tonumber(ARGV[5])',
    'ARGV[5]',
  ],
  ['a poll miscounts the waiters ahead', 'lock', 'lock/waitlist', 'ahead + 1', '1'],
  ['a poll never skips a dead waiter', 'lock', 'lock/waitlist', ' or mustSkip', ''],
  ['a leave restarts the time', 'mutex', 'mutex/waitlist', `event == 'granted' and 'heard'`, `'heard'`],
  ['the next waiter is not woken', 'mutex', 'mutex/waitlist', 'index == 1 and entries[1]', 'false'],
  [
    'removed waiters are not woken',
    'mutex',
    'mutex/waitlist',
    'woken[#woken + 1], index',
    'isChanged, index',
  ],
]

describe('the waitlist on Redis', () => {
  const test = testWithHarness(openWaitlistHarness)

  test.for(MUTANTS)('differs from the model if %s', ([, type, script, from, to], { harness }) => {
    const { histories, view } = WAITLISTED[type]
    const options = { view, mutation: { script, from, to } }
    return expectDisagreement(histories, (history) => harness.send(history, options), {
      numRuns: 100,
      seed: 1,
    })
  })
})
