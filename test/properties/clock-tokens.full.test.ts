import { expectAgreement } from './compare-histories.js'
import { testWithHarness } from './harness-fixture.js'
import { clockTokenHistories } from './history.js'
import { RedisHarness, TOKENS } from './redis-harness.js'

const harnessTest = testWithHarness(() => RedisHarness.open())

// A step with a clock token cannot be pipelined, so there are fewer histories than for the other scripts.
harnessTest("the Lua scripts match the model for tokens from the server's clock", ({ harness }) =>
  expectAgreement(clockTokenHistories, (history) => harness.send(history, { view: TOKENS }), {
    numRuns: 60,
  }),
)
