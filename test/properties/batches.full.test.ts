/** Operations issued in the same tick share one Redis command, and behave as if they ran in sequence. */
import { describe } from 'vitest'
import { expectAgreement } from './compare-histories.ts'
import { lockHistories, mutexHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

describe('batched Lua scripts', () => {
  const test = testWithHarness(() => RedisHarness.open())

  test('match the model on random sequences of re-entrant lock operations', ({ harness }) =>
    expectAgreement(lockHistories, (history) => harness.send(history, { batched: true }), { numRuns: 500 }))
  test('match the model on random sequences of mutex operations', ({ harness }) =>
    expectAgreement(mutexHistories, (history) => harness.send(history, { batched: true }), { numRuns: 400 }))
})
