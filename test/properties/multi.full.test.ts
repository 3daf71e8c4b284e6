import type { ScriptMutation } from './script-mutation.js'
import { expectAgreement, expectDisagreement } from './compare-histories.js'
import { multiHistories } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

const test = testWithHarness(() => RedisHarness.open())

test('histories of several locks at once: the scripts do what the model says', ({ harness }) =>
  expectAgreement(multiHistories, (history) => harness.send(history), { numRuns: 400 }))

const MUTANTS: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
  [
    'takes the free ones of several',
    {
      script: 'multi/acquire',
      from: "return {0, i - 1, redis.call('pttl', lock), holder}",
      to: "held[i] = '0'",
    },
  ],
  ['sets the lease anew', { script: 'multi/acquire', from: '< leaseMs', to: '~= leaseMs' }],
  [
    'does not look for tombstones',
    { script: 'multi/acquire', from: "redis.call('exists', KEYS[size + i]) == 1", to: 'false' },
  ],
  [
    'leaves no tombstones',
    { script: 'multi/release', from: 'writeTombstone(KEYS[size + i], ARGV[2])', to: '' },
  ],
  [
    'tells of what was not there',
    { script: 'multi/release', from: 'results[i] == 1 and', to: 'results[i] and' },
  ],
  [
    'leaves what stands for a minimum hold',
    { script: 'multi/release', from: "owner .. ':0'", to: "owner .. ':1'" },
  ],
]

test.for(MUTANTS)('the comparison finds a script that %s', ([, mutation], { harness }) =>
  expectDisagreement(multiHistories, (history) => harness.send(history, { mutation }), { numRuns: 400 }),
)
