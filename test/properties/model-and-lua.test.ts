import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { agree } from './compare-histories.js'
import { lockHistories, mixedHistories, mutexHistories, passingHistories } from './history.js'
import { onSides } from './harness-fixture.js'
import { Model, Sides } from './redis-harness.js'

describe('the scripts do what the model says: replies, keys, TTLs and messages, after every step', () => {
  const compared = onSides(() => Sides.open())

  compared('histories of re-entrant locks', ({ sides }) =>
    agree(lockHistories, (history) => sides.send(history), { numRuns: 500 }),
  )
  compared('histories of locks that are handed on', ({ sides }) =>
    agree(passingHistories, (history) => sides.send(history), { numRuns: 300 }),
  )
  compared('histories of mutexes', ({ sides }) =>
    agree(mutexHistories, (history) => sides.send(history), { numRuns: 400 }),
  )
  compared('histories of both on one name', ({ sides }) =>
    agree(mixedHistories, (history) => sides.send(history), { numRuns: 200 }),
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
