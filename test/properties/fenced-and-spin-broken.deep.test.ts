import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { fencedHistories, spinHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { LOCKS, RedisHarness, TOKENS } from './redis-harness.ts'

const harnessTest = testWithHarness(() => RedisHarness.open())

type Mutant = readonly [what: string, mutation: ScriptMutation]

const FENCED_MUTANTS: readonly Mutant[] = [
  [
    'a nested entry gets no new token',
    {
      script: 'fenced/acquire',
      from: `local token = issueToken(KEYS[3], ARGV[6])`,
      to: `local token = held and tostring(lastToken(KEYS[3])) or issueToken(KEYS[3], ARGV[6])`,
    },
  ],
  [
    'a failed acquire consumes a token',
    {
      script: 'fenced/acquire',
      from: `local holder = firstOwner(lock)`,
      to: `redis.call('incr', KEYS[3]) local holder = firstOwner(lock)`,
    },
  ],
  [
    'the token counter expires with the lock',
    {
      script: 'fenced/acquire',
      from: `return {1, token`,
      to: `redis.call('pexpire', KEYS[3], ARGV[3]) return {1, token`,
    },
  ],
  [
    'acquire ignores the tombstone',
    { script: 'fenced/acquire', from: `redis.call('exists', KEYS[2]) == 1`, to: `false` },
  ],
  [
    'a nested acquire creates the key',
    { script: 'fenced/acquire', from: `not held and count > 1`, to: `false` },
  ],
  [
    'a repeated acquire lowers the hold count',
    { script: 'fenced/acquire', from: `tonumber(held) < count`, to: `tonumber(held) ~= count` },
  ],
  [
    'a repeated acquire shortens the TTL',
    { script: 'fenced/acquire', from: `redis.call('pttl', lock) < leaseMs`, to: `true` },
  ],
  [
    'acquire grants a lock that another owner holds',
    { script: 'fenced/acquire', from: `redis.call('exists', lock) == 1`, to: `false` },
  ],
]

const FENCED_HAND_OFF_MUTANTS: readonly Mutant[] = [
  [
    'a hand-off reuses the previous token',
    { script: 'fenced/pass', from: `issueToken(KEYS[3], ARGV[5])`, to: `tostring(lastToken(KEYS[3]))` },
  ],
  [
    'a failed hand-off consumes a token',
    {
      script: 'fenced/pass',
      from: `return redis.call('exists', lock) == 1 and -1 or 0`,
      to: `redis.call('incr', KEYS[3]) return redis.call('exists', lock) == 1 and -1 or 0`,
    },
  ],
  [
    'a hand-off leaves both owners holding the lock',
    { script: 'fenced/pass', from: `redis.call('hdel', lock, ARGV[1])`, to: `` },
  ],
  [
    "a hand-off ignores the next owner's tombstone",
    { script: 'fenced/pass', from: `redis.call('exists', KEYS[2]) == 1`, to: `false` },
  ],
]

const SPIN_MUTANTS: readonly Mutant[] = [
  [
    'release does not check the owner',
    { script: 'spin/release', from: `redis.call('hdel', lock, owner)`, to: `redis.call('del', lock)` },
  ],
  [
    'release publishes a notification',
    {
      script: 'spin/release',
      from: `return redis.call('exists', lock) == 1 and -1 or 0\nend`,
      to: `return redis.call('exists', lock) == 1 and -1 or 0\nend redis.call('publish', 'x', '0')`,
    },
  ],
  [
    'release leaves no tombstone',
    { script: 'spin/release', from: `writeTombstone(KEYS[2], ARGV[3])`, to: '' },
  ],
  [
    'release ignores the remaining minHold',
    { script: 'spin/release', from: `redis.call('hset', lock, owner .. suffix, 1)`, to: `` },
  ],
  [
    'force removes any holder, not only the observed ones',
    { script: 'spin/force', from: `redis.call('hdel', KEYS[1], owner)`, to: `redis.call('del', KEYS[1])` },
  ],
]

describe('the model comparison detects an injected Lua bug', () => {
  harnessTest.for([...FENCED_MUTANTS, ...FENCED_HAND_OFF_MUTANTS])(
    'fenced: %s',
    ([, mutation], { harness }) =>
      expectDisagreement(fencedHistories, (history) => harness.send(history, { view: TOKENS, mutation }), {
        numRuns: 1_000,
        seed: 42,
      }),
  )
  harnessTest.for(SPIN_MUTANTS)('spin: %s', ([, mutation], { harness }) =>
    expectDisagreement(spinHistories, (history) => harness.send(history, { view: LOCKS, mutation }), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
})
