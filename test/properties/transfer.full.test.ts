import { expectAgreement } from './compare-histories.js'
import { testWithHarness } from './harness-fixture.js'
import { transferHistories } from './history.js'
import { RedisHarness, TOKENS } from './redis-harness.js'

const harnessTest = testWithHarness(() => RedisHarness.open())

harnessTest('the Lua scripts match the model for locks that are detached and adopted', ({ harness }) =>
  expectAgreement(transferHistories, (history) => harness.send(history, { view: TOKENS }), { numRuns: 300 }),
)
