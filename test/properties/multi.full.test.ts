import type { Change } from './script-mutation.js'
import { agree, disagree } from './compare-histories.js'
import { multiHistories } from './history.js'
import { onSides } from './harness-fixture.js'
import { Sides } from './redis-harness.js'

const test = onSides(() => Sides.open())

test('histories of several locks at once: the scripts do what the model says', ({ sides }) =>
  agree(multiHistories, (history) => sides.send(history), { numRuns: 400 }))

const BROKEN: readonly (readonly [what: string, change: Change])[] = [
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

test.for(BROKEN)('the comparison finds a script that %s', ([, change], { sides }) =>
  disagree(multiHistories, (history) => sides.send(history, { change }), { numRuns: 400 }),
)
