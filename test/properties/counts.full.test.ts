import { describe } from 'vitest'
import { expectAgreement } from './compare-histories.ts'
import {
  semaphoreAndLatchHistories,
  COUNTS,
  latchHistories,
  roundHistories,
  semaphoreHistories,
} from './count-history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

const test = testWithHarness(() => RedisHarness.open())

describe('the Lua scripts match the model (replies, keys, TTLs, messages) after every step', () => {
  test('of random sequences of semaphore operations', ({ harness }) =>
    expectAgreement(semaphoreHistories, (history) => harness.send(history, { view: COUNTS }), {
      numRuns: 400,
    }))
  test('of random sequences of latch operations', ({ harness }) =>
    expectAgreement(latchHistories, (history) => harness.send(history, { view: COUNTS }), { numRuns: 300 }))
  test('of random operation sequences that reuse a latch for several rounds', ({ harness }) =>
    expectAgreement(roundHistories, (history) => harness.send(history, { view: COUNTS }), { numRuns: 300 }))
  test('of random operation sequences that use one name for both a semaphore and a latch', ({ harness }) =>
    expectAgreement(semaphoreAndLatchHistories, (history) => harness.send(history, { view: COUNTS }), {
      numRuns: 200,
    }))
})
