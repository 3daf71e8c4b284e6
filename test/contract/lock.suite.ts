import { describe } from 'vitest'
import { renewedTtl } from './renewed-ttl.suite.ts'
import { commonLockTests } from './common-lock.suite.ts'
import { lockHarness, type Depth, type Harness } from './harness.ts'

/** Declares the contract of the re-entrant lock. */
export function lockSuite(harness: Harness, depth: Depth = 'complete'): void {
  describe('Lock', () => {
    const locks = lockHarness(harness, 'lock')
    commonLockTests(locks, depth)
    renewedTtl(locks)
    harness.declareSlowTests()
  })
}
