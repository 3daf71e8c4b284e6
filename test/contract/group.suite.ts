import { describe } from 'vitest'
import { commonLockTests } from './common-lock.suite.ts'
import { lockHarness, type Depth, type Harness } from './harness.ts'

/**
 * Runs the common lock tests on a multi-lock and a red lock with one member, which must behave like a single
 * lock.
 */
export function groupSuite(harness: Harness, depth: Depth = 'complete'): void {
  // ZooKeeper replicates by quorum itself, so it has no red lock.
  for (const kind of harness.sessions ? (['multi'] as const) : (['multi', 'red'] as const))
    describe(`${kind} lock with one member`, () => {
      const locks = lockHarness(harness, kind)
      commonLockTests(locks, depth)
      harness.declareSlowTests()
    })
}
