import { describe } from 'vitest'
import { expectAgreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { PermitHarness } from './permits-harness.ts'
import { RedisHarness } from './redis-harness.ts'
import { RESERVED, reservedPermitHistories } from './reservation-history.ts'

describe.each(Object.entries(RESERVED))('reservations of %s', (_, { histories, view }) => {
  const harnessTest = testWithHarness(() => RedisHarness.open())

  harnessTest('the Lua scripts match the model on random histories', ({ harness }) =>
    expectAgreement(histories, (history) => harness.send(history, { view }), { numRuns: 100 }),
  )
})

describe('reservations of permits with leases', () => {
  const harnessTest = testWithHarness(() => PermitHarness.open())

  harnessTest('the Lua scripts match the model on random histories', ({ harness }) =>
    expectAgreement(reservedPermitHistories, (history) => harness.send(history), { numRuns: 100 }),
  )
})
