import { expectAgreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { transferHistories } from './history.ts'
import { RedisHarness, TOKENS } from './redis-harness.ts'

const harnessTest = testWithHarness(() => RedisHarness.open())

harnessTest('the Lua scripts match the model for locks that are detached and adopted', ({ harness }) =>
  expectAgreement(transferHistories, (history) => harness.send(history, { view: TOKENS }), { numRuns: 300 }),
)
