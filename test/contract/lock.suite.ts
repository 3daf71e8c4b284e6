import { describe } from 'vitest'
import { aborting } from './aborting.suite.js'
import { acquiring } from './acquiring.suite.js'
import { badOptions } from './bad-options.suite.js'
import { closing, closingNested } from './closing.suite.js'
import { leases } from './leases.suite.js'
import { reentry } from './reentry.suite.js'
import { renewedTtl } from './renewed-ttl.suite.js'
import { names } from './names.suite.js'
import { events } from './events.suite.js'
import { outages } from './outages.suite.js'
import { using } from './using.suite.js'
import { subscribing, waiting } from './waiting.suite.js'
import { wrongType } from './wrong-type.suite.js'
import { lockHarness, type Harness } from './harness.js'

/** Declares the contract of the re-entrant lock. */
export function lockSuite(harness: Harness): void {
  describe('Lock', () => {
    const locks = lockHarness(harness, 'lock')
    acquiring(locks)
    using(locks)
    aborting(locks)
    leases(locks)
    renewedTtl(locks)
    waiting(locks)
    subscribing(locks)
    closing(locks)
    names(locks)
    wrongType(locks)
    badOptions(locks)
    events(locks)
    outages(locks)
    closingNested(locks)
    reentry(harness)
    harness.declareSlowTests()
  })
}
