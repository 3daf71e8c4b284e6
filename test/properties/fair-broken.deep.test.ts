import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { fairHistories } from './fair-history.ts'
import { FairHarness } from './fair-harness.ts'
import { testWithHarness } from './harness-fixture.ts'

describe('the Lua scripts of the fair lock', () => {
  const harnessTest = testWithHarness(() => FairHarness.open())

  const mutants: readonly (readonly [what: string, mutation: ScriptMutation])[] = [
    [
      'a late duplicate acquire rejoins the queue',
      { script: 'fair/acquire', from: `redis.call('exists', KEYS[2]) == 1`, to: 'false' },
    ],
    [
      'a new caller overtakes the queue',
      { script: 'fair/acquire', from: `not head or head == owner`, to: 'true' },
    ],
    [
      'a waiter that is not first in the queue postpones all deadlines',
      { script: 'fair/acquire', from: `options.head == owner and`, to: '' },
    ],
    [
      'deadlines are not brought forward when a waiter gives up',
      { script: 'fair/abandon', from: `lagMs - waitMs`, to: 'lagMs' },
    ],
    [
      'a grant does not adjust the other deadlines for elapsed time',
      { script: 'fair/acquire', from: `lagMs - waitMs`, to: '-waitMs' },
    ],
    [
      'the first waiter giving up does not adjust the other deadlines for elapsed time',
      { script: 'fair/abandon', from: `lagMs - waitMs`, to: '-waitMs' },
    ],
    [
      'a waiter giving up also shifts the deadlines ahead of it',
      {
        script: 'fair/abandon',
        from: `position + 1, lagMs`,
        to: `1, lagMs`,
      },
    ],
    [
      'release does not notify the first waiter',
      {
        script: 'fair/release',
        from: `local published = notify(head, ARGV[2], ARGV[3])`,
        to: 'local published = true',
      },
    ],
    [
      'releasing an expired lock wakes no waiter',
      {
        script: 'fair/release',
        from: `if released == 0 and (found == 1 or taken) then`,
        to: `if released == 0 then if found == 0 and not taken then return 0 end`,
      },
    ],
    [
      'the loss of the queue is not reported',
      { script: 'fair/acquire', from: `if wasQueued == '1' and not head then`, to: 'if false then' },
    ],
    [
      'expired waiters stay in the queue',
      { script: 'fair/acquire', from: `not remainingMs or remainingMs > 0`, to: 'true' },
    ],
    [
      "the caller's own overdue queue entry is dropped",
      { script: 'fair/acquire', from: `head ~= caller and`, to: '' },
    ],
    [
      'a waiter that becomes first in the queue is not notified',
      {
        script: 'fair/acquire',
        from: `if headChanged and head and head ~= owner and needsWakeUp(ttlMs, headRemainingMs, pollMs) then`,
        to: 'if false then',
      },
    ],
  ]
  harnessTest.for(mutants)(
    'differ from the model when this bug is injected into them: %s',
    ([, mutation], { harness }) =>
      expectDisagreement(fairHistories, (history) => harness.send(history, mutation), {
        numRuns: 3_000,
        seed: 10,
      }),
  )
})
