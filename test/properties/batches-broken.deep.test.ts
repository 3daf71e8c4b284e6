import { describe } from 'vitest'
import type { ScriptMutation } from './script-mutation.ts'
import { expectDisagreement } from './compare-histories.ts'
import { lockHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

const MUTANTS: readonly (readonly [what: string, ScriptMutation])[] = [
  [
    'one failing call fails the whole batch',
    {
      script: 'lock/acquire',
      from: 'local ok, reply = pcall(run,',
      to: 'local ok, reply = true, run(',
    },
  ],
  [
    'a call reads the arguments of the next call',
    { script: 'lock/acquire', from: 'ARGV[i * 5 - 2],', to: 'ARGV[i * 5 + 3] or ARGV[i * 5 - 2],' },
  ],
  [
    'the last call of a batch is skipped',
    { script: 'lock/release', from: '#KEYS / 2 do', to: '#KEYS / 2 - 1 do' },
  ],
]

describe('batched Lua scripts', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test.for(MUTANTS)(
    'differ from the model when this bug is injected into them: %s',
    ([, mutation], { harness }) =>
      expectDisagreement(lockHistories, (history) => harness.send(history, { mutation, batched: true }), {
        numRuns: 1_000,
        seed: 42,
      }),
  )
})
