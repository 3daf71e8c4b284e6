import { describe } from 'vitest'
import { aborting } from './aborting.suite.js'
import { acquiring } from './acquiring.suite.js'
import { badOptions } from './bad-options.suite.js'
import { closing, closingNested } from './closing.suite.js'
import { leases } from './leases.suite.js'
import { names } from './names.suite.js'
import { events } from './events.suite.js'
import { outages } from './outages.suite.js'
import { using } from './using.suite.js'
import { subscribing, waiting } from './waiting.suite.js'
import { wrongType } from './wrong-type.suite.js'
import { lockHarness, type Harness } from './harness.js'

/**
 * Runs the common lock tests on a multi-lock and a red lock with one member, which must behave like a single
 * lock.
 */
export function groupSuite(harness: Harness): void {
  // ZooKeeper replicates by quorum itself, so it has no red lock.
  for (const kind of harness.sessions ? (['multi'] as const) : (['multi', 'red'] as const))
    describe(`${kind} lock with one member`, () => {
      const locks = lockHarness(harness, kind)
      acquiring(locks)
      using(locks)
      aborting(locks)
      leases(locks)
      waiting(locks)
      subscribing(locks)
      closing(locks)
      names(locks)
      wrongType(locks)
      badOptions(locks)
      events(locks)
      // A red lock handles outages differently, because it needs only a majority.
      if (kind === 'multi') outages(locks)
      closingNested(locks)
      harness.declareSlowTests()
    })
}
