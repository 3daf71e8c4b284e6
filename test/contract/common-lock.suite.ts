import { aborting } from './aborting.suite.js'
import { acquiring } from './acquiring.suite.js'
import { badOptions } from './bad-options.suite.js'
import { closing, closingNested } from './closing.suite.js'
import { events } from './events.suite.js'
import type { Depth, LockHarness } from './harness.js'
import { leases } from './leases.suite.js'
import { names } from './names.suite.js'
import { destroyedClient, outages } from './outages.suite.js'
import { reentry } from './reentry.suite.js'
import { releaseRequests } from './release-requests.suite.js'
import { using } from './using.suite.js'
import { subscribing, waiting } from './waiting.suite.js'
import { wrongType } from './wrong-type.suite.js'

/** Declares the tests that every exclusive lock must pass. */
export function commonLockTests(locks: LockHarness, depth: Depth): void {
  const { harness, kind } = locks
  acquiring(locks)
  leases(locks)
  waiting(locks)
  // A fair lock has a channel for each waiter, and a spin lock has none. Their own suites test that.
  if (kind !== 'fair' && kind !== 'spin') subscribing(locks)
  // Only in a cluster does the treatment of a name depend on the keys that a type of lock derives from it.
  if (depth === 'complete' || harness.cluster) names(locks)
  wrongType(locks)
  releaseRequests(locks)
  if (depth === 'store') return
  using(locks)
  aborting(locks)
  closing(locks)
  badOptions(locks)
  events(locks)
  // A red lock handles outages differently, because it needs only a majority.
  if (kind !== 'red') {
    outages(locks)
    destroyedClient(locks)
  }
  if (kind !== 'mutex') closingNested(locks)
  if (kind !== 'mutex' && kind !== 'multi' && kind !== 'red') reentry(harness, kind)
}
