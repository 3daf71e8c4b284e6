import { describe } from 'vitest'
import { aborting } from './aborting.suite.js'
import { acquiring } from './acquiring.suite.js'
import { badOptions } from './bad-options.suite.js'
import { closing, closingNested } from './closing.suite.js'
import { leases } from './leases.suite.js'
import { names } from './names.suite.js'
import { events } from './events.suite.js'
import { readWriteModes } from './read-write-modes.suite.js'
import { concurrentReaders } from './read-write-readers.suite.js'
import { outages } from './outages.suite.js'
import { using } from './using.suite.js'
import { reentry } from './reentry.suite.js'
import { subscribing, waiting } from './waiting.suite.js'
import { wrongType } from './wrong-type.suite.js'
import { lockHarness, type Harness } from './harness.js'

/** Declares the contract of the read/write lock. */
export function readWriteSuite(harness: Harness): void {
  describe('ReadWriteLock.write', () => {
    const writes = lockHarness(harness, 'write')
    acquiring(writes)
    using(writes)
    aborting(writes)
    leases(writes)
    waiting(writes)
    subscribing(writes)
    closing(writes)
    names(writes)
    wrongType(writes)
    badOptions(writes)
    events(writes)
    outages(writes)
    closingNested(writes)
    reentry(harness, 'write')
    harness.declareSlowTests()
  })

  // The other common tests assume a single holder, so they do not apply to readers.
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
