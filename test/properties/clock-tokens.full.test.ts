import { expectAgreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { clockTokenHistories } from './history.ts'
import { RedisHarness, TOKENS } from './redis-harness.ts'

const harnessTest = testWithHarness(() => RedisHarness.open())

// A step with a clock token cannot be pipelined, so there are fewer histories than for the other scripts.
harnessTest("the Lua scripts match the model for tokens from the server's clock", ({ harness }) =>
  expectAgreement(clockTokenHistories, (history) => harness.send(history, { view: TOKENS }), {
    numRuns: 60,
  }),
)
