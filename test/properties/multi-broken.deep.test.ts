import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { multiHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

const test = testWithHarness(() => RedisHarness.open())

const MUTANTS: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
  [
    'acquires the free members although another member is held',
    {
      script: 'multi/acquire',
      from: "return {0, i - 1, redis.call('pttl', lock), holder}",
      to: "held[i] = '0'",
    },
  ],
  [
    'shortens the lease on a repeated acquire',
    { script: 'multi/acquire', from: '<= leaseMs', to: '~= leaseMs' },
  ],
  [
    'ignores tombstones',
    { script: 'multi/acquire', from: "redis.call('exists', KEYS[size + i]) == 1", to: 'false' },
  ],
  [
    'writes no tombstones',
    { script: 'multi/release', from: 'writeTombstone(KEYS[size + i], ARGV[2])', to: '' },
  ],
  [
    'publishes a release for a lock that was not held',
    { script: 'multi/release', from: 'results[i] == 1 and', to: 'results[i] and' },
  ],
  [
    'does not remove the minHold marker',
    { script: 'multi/release', from: "owner .. ':0'", to: "owner .. ':1'" },
  ],
]

test.for(MUTANTS)('the model comparison detects a multi-lock script that %s', ([, mutation], { harness }) =>
  expectDisagreement(multiHistories, (history) => harness.send(history, { mutation }), { numRuns: 400 }),
)
