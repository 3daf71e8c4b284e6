import { expectAgreement } from './compare-histories.js'
import { multiHistories } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

const test = testWithHarness(() => RedisHarness.open())

test('the multi-lock Lua scripts match the model on random sequences of operations', ({ harness }) =>
  expectAgreement(multiHistories, (history) => harness.send(history), { numRuns: 400 }))
