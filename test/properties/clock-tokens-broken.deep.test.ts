import { describe } from 'vitest'
import { expectDisagreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { clockTokenHistories } from './history.ts'
import { RedisHarness, TOKENS } from './redis-harness.ts'

const harnessTest = testWithHarness(() => RedisHarness.open())

const MUTANTS = [
  ['an acquire that ignores the clock', 'fenced/acquire', 'KEYS[3], ARGV[6]', 'KEYS[3]'],
  ['a hand-off that ignores the clock', 'fenced/pass', 'KEYS[3], ARGV[5]', 'KEYS[3]'],
  ['a transfer that ignores the clock', 'fenced/transfer', 'KEYS[4], ARGV[7]', 'KEYS[4]'],
  ['a token behind the clock', 'fenced/acquire', ' + time[2]', ''],
  ['a token ahead of the clock', 'fenced/acquire', 'time[2]', '1000000'],
  ['a token below the counter', 'fenced/acquire', 'math.max(token, ', 'math.max(1, '],
  ['a token that is not stored', 'fenced/acquire', 'token == last + 1', 'true'],
  ['a token above the highest safe integer', 'fenced/acquire', 'if token > 9007199254740991', 'if false'],
] as const

describe('the model comparison detects', () => {
  harnessTest.for(MUTANTS)('%s', ([, script, from, to], { harness }) => {
    const mutation = { script, from, to }
    return expectDisagreement(
      clockTokenHistories,
      (history) => harness.send(history, { view: TOKENS, mutation }),
      { numRuns: 300, seed: 42 },
    )
  })
})
