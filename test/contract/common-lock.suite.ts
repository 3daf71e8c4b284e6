import { aborting } from './aborting.suite.ts'
import { acquiring } from './acquiring.suite.ts'
import { badOptions } from './bad-options.suite.ts'
import { closing, closingNested } from './closing.suite.ts'
import { events } from './events.suite.ts'
import type { Depth, LockHarness } from './harness.ts'
import { leases } from './leases.suite.ts'
import { names } from './names.suite.ts'
import { destroyedClient, outages } from './outages.suite.ts'
import { reentry } from './reentry.suite.ts'
import { releaseRequests } from './release-requests.suite.ts'
import { using } from './using.suite.ts'
import { subscribing, waiting } from './waiting.suite.ts'
import { wrongType } from './wrong-type.suite.ts'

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
