import { describe } from 'vitest'
import { expectAgreement } from './compare-histories.ts'
import { mixedHistories, mutexHistories } from './history.ts'
import { testWithHarness } from './harness-fixture.ts'
import { RedisHarness } from './redis-harness.ts'

describe('a mutex on Redis matches the model (replies, keys, TTLs, messages) after every step', () => {
  const harnessTest = testWithHarness(() => RedisHarness.open())

  harnessTest('of random mutex histories', ({ harness }) =>
    expectAgreement(mutexHistories, (history) => harness.send(history), { numRuns: 400 }),
  )
  harnessTest('of random histories that use one name for a lock and a mutex', ({ harness }) =>
    expectAgreement(mixedHistories, (history) => harness.send(history), { numRuns: 200 }),
  )
})
