/** Compares the Lua scripts of a lock's waitlist with the model. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX } from '../support/matrix.ts'
import { expectAgreement } from './compare-histories.ts'
import { testWithHarness } from './harness-fixture.ts'
import { openWaitlistHarness } from './waitlist-harness.ts'
import { WAITLISTED } from './waitlist-history.ts'

describe('the waitlist on Redis', () => {
  const test = testWithHarness(openWaitlistHarness)

  test.for(Object.entries(WAITLISTED))(
    'matches the model on random histories of a %s',
    ([, { histories, view }], { harness }) =>
      expectAgreement(histories, (history) => harness.send(history, { view }), {
        numRuns: IS_FULL_MATRIX ? 500 : 60,
      }),
  )
})
