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

/** What locks that are made of several promise like any other, tried on one of one: there all else is equal. */
export function groupSuite(harness: Harness): void {
  // A store that is a majority by itself has no red lock.
  for (const kind of harness.sessions ? (['multi'] as const) : (['multi', 'red'] as const))
    describe(`${kind} lock of one`, () => {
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
      // Several servers have troubles of their own.
      if (kind === 'multi') outages(locks)
      closingNested(locks)
      harness.declareSlowTests()
    })
}
