/** Compares the Lua scripts of a lock's queue with the model. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX } from '../support/matrix.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import { testWithHarness } from './harness-fixture.js'
import { QUEUED } from './queue-history.js'
import { RedisHarness } from './redis-harness.js'

const MUTANTS: readonly (readonly [
  what: string,
  keyof typeof QUEUED,
  script: string,
  from: string,
  to: string,
])[] = [
  ['a lock ignores the queue', 'lock', 'lock/acquire', 'first ~= waiter', 'false'],
  ['a fenced lock ignores the queue', 'fencedLock', 'fenced/acquire', 'first ~= waiter', 'false'],
  ['a mutex ignores the queue', 'mutex', 'mutex/acquire', 'first ~= waiter', 'false'],
  ['an acquire without a waiter yields', 'lock', 'lock/acquire', `waiter ~= '' and`, ''],
  ['waiters do not age', 'lock', 'lock/queue', '+ elapsedMs', ''],
  ['a second join adds an entry', 'lock', 'lock/queue', 'if not index then', 'if true then'],
  ['a skip only leaves', 'lock', 'lock/queue', `action == 'skip' and 1 or index`, 'index'],
  ['the next waiter is not woken', 'mutex', 'mutex/queue', 'index == 1 and entries[1]', 'false'],
  ['the skipped waiters are not woken', 'mutex', 'mutex/queue', `index > 1 and action == 'skip'`, 'false'],
]

describe('the queue on Redis', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test.for(Object.entries(QUEUED))(
    'matches the model on random histories of a %s',
    ([, { histories, view }], { harness }) =>
      expectAgreement(histories, (history) => harness.send(history, { view }), {
        numRuns: IS_FULL_MATRIX ? 500 : 60,
      }),
  )

  test.for(MUTANTS)('differs from the model if %s', ([, type, script, from, to], { harness }) => {
    const { histories, view } = QUEUED[type]
    const options = { view, mutation: { script, from, to } }
    return expectDisagreement(histories, (history) => harness.send(history, options), {
      numRuns: 100,
      seed: 1,
    })
  })
})
