import { describe } from 'vitest'
import { expectDisagreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { transferHistories } from './history.ts'
import { RedisHarness, TOKENS } from './redis-harness.ts'

const harnessTest = testWithHarness(() => RedisHarness.open())

const MUTANTS = [
  ['keeps the previous owner', 'lock/transfer', `redis.call('hdel', lock, owner)`, ''],
  ['wakes no waiter', 'lock/transfer', `redis.pcall(ARGV[6], ARGV[5], '0')`, ''],
  ["ignores the next owner's tombstone", 'lock/transfer', `redis.call('exists', KEYS[3]) == 1`, 'false'],
  [
    'shortens the TTL when repeated',
    'lock/transfer',
    `redis.call('pttl', lock) <= tonumber(ARGV[3])`,
    'true',
  ],
  [
    'repeats the last token',
    'fenced/transfer',
    `issueToken(KEYS[4], ARGV[7])`,
    'tostring(lastToken(KEYS[4]))',
  ],
] as const

describe('the model comparison detects a transfer that', () => {
  harnessTest.for(MUTANTS)('%s', ([, script, from, to], { harness }) => {
    const mutation = { script, from, to }
    return expectDisagreement(
      transferHistories,
      (history) => harness.send(history, { view: TOKENS, mutation }),
      {
        numRuns: 1_000,
        seed: 42,
      },
    )
  })
})
