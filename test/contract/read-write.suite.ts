import { describe } from 'vitest'
import { badOptions } from './bad-options.suite.ts'
import { closingNested } from './closing.suite.ts'
import { readWriteModes } from './read-write-modes.suite.ts'
import { concurrentReaders } from './read-write-readers.suite.ts'
import { outages } from './outages.suite.ts'
import { commonLockTests } from './common-lock.suite.ts'
import { lockHarness, type Depth, type Harness } from './harness.ts'

/** Declares the contract of the read/write lock. */
export function readWriteSuite(harness: Harness, depth: Depth = 'complete'): void {
  describe('ReadWriteLock.write', () => {
    const writes = lockHarness(harness, 'write')
    commonLockTests(writes, depth)
    harness.declareSlowTests()
  })

  // The other common tests assume a single holder, so they do not apply to readers.
  if (depth === 'complete')
    describe('ReadWriteLock.read', () => {
      const reads = lockHarness(harness, 'read')
      badOptions(reads)
      outages(reads)
      closingNested(reads)
      harness.declareSlowTests()
    })

  describe('ReadWriteLock', () => {
    concurrentReaders(harness)
    readWriteModes(harness)
    harness.declareSlowTests()
  })
}
