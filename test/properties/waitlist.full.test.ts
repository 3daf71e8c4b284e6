/** Compares the Lua scripts of a lock's waitlist with the model. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX } from '../support/matrix.js'
import { expectAgreement } from './compare-histories.js'
import { testWithHarness } from './harness-fixture.js'
import { openWaitlistHarness } from './waitlist-harness.js'
import { WAITLISTED } from './waitlist-history.js'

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
