/** Calls of one turn of the event loop share a command, and do what they would do one after the other. */
import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import { lockHistories, mutexHistories } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

const MUTANTS: readonly (readonly [what: string, ScriptMutation])[] = [
  [
    'a call that fails spoils the others',
    {
      script: 'lock/acquire, many',
      from: 'local ok, reply = pcall(run,',
      to: 'local ok, reply = true, run(',
    },
  ],
  [
    'a call gets the arguments of the next one',
    { script: 'lock/acquire, many', from: 'ARGV[i * 4 - 1],', to: 'ARGV[i * 4 + 3] or ARGV[i * 4 - 1],' },
  ],
  [
    'the last call is left out',
    { script: 'lock/release, many', from: '#KEYS / 2 do', to: '#KEYS / 2 - 1 do' },
  ],
]

describe('operations of one turn', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test('of re-entrant locks', ({ harness }) =>
    expectAgreement(lockHistories, (history) => harness.send(history, { batched: true }), { numRuns: 500 }))
  test('of mutexes', ({ harness }) =>
    expectAgreement(mutexHistories, (history) => harness.send(history, { batched: true }), { numRuns: 400 }))

  test.for(MUTANTS)('found: %s', ([, mutation], { harness }) =>
    expectDisagreement(lockHistories, (history) => harness.send(history, { mutation, batched: true }), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
})
