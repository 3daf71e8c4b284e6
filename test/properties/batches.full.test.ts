/** Operations issued in the same tick share one Redis command, and behave as if they ran in sequence. */
import { describe } from 'vitest'
import { expectAgreement } from './compare-histories.js'
import { lockHistories, mutexHistories } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { RedisHarness } from './redis-harness.js'

describe('batched Lua scripts', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test('match the model on random sequences of re-entrant lock operations', ({ harness }) =>
    expectAgreement(lockHistories, (history) => harness.send(history, { batched: true }), { numRuns: 500 }))
  test('match the model on random sequences of mutex operations', ({ harness }) =>
    expectAgreement(mutexHistories, (history) => harness.send(history, { batched: true }), { numRuns: 400 }))
})
