import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { expectAgreement } from './compare-histories.js'
import { lockHistories, mixedHistories, mutexHistories, handOffHistories } from './history.js'
import { testWithHarness } from './harness-fixture.js'
import { Model, RedisHarness } from './redis-harness.js'

describe('the scripts do what the model says: replies, keys, TTLs and messages, after every step', () => {
  const harnessTest = testWithHarness(() => RedisHarness.open())

  harnessTest('histories of re-entrant locks', ({ harness }) =>
    expectAgreement(lockHistories, (history) => harness.send(history), { numRuns: 500 }),
  )
  harnessTest('histories of locks that are handed on', ({ harness }) =>
    expectAgreement(handOffHistories, (history) => harness.send(history), { numRuns: 300 }),
  )
  harnessTest('histories of mutexes', ({ harness }) =>
    expectAgreement(mutexHistories, (history) => harness.send(history), { numRuns: 400 }),
  )
  harnessTest('histories of both on one name', ({ harness }) =>
    expectAgreement(mixedHistories, (history) => harness.send(history), { numRuns: 200 }),
  )
})

test('about a third of the steps of time cross an expiry', async () => {
  let steps = 0
  let crossings = 0
  for (const history of fc.sample(fc.oneof(lockHistories, mutexHistories), { numRuns: 500, seed: 1 })) {
    const model = new Model()
    for (const act of history) {
      const before = model.size
      await model.act(act)
      if (act.op !== 'time' || before === 0) continue
      steps += 1
      if (model.size < before) crossings += 1
    }
  }
  expect(steps).toBeGreaterThan(500)
  expect(crossings / steps).toBeGreaterThan(0.25)
  expect(crossings / steps).toBeLessThan(0.45)
})
