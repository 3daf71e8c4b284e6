import { expectAgreement } from './compare-histories.ts'
import { multiHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

const test = testWithHarness(() => RedisHarness.open())

test('the multi-lock Lua scripts match the model on random sequences of operations', ({ harness }) =>
  expectAgreement(multiHistories, (history) => harness.send(history), { numRuns: 400 }))
