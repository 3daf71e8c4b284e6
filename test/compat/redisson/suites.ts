/** Lists the suites that run against each Redisson version. */
import { describe } from 'vitest'
import { latchSuite } from './count-down-latch.suite.js'
import { docsSuite } from './docs.suite.js'
import { fairSuite } from './fair.suite.js'
import { fencedSuite } from './fenced.suite.js'
import { lockSuite } from './lock.suite.js'
import { multiSuite } from './multi.suite.js'
import { permitsSuite } from './permits.suite.js'
import { redSuite } from './red.suite.js'
import { readWriteSuite } from './read-write.suite.js'
import { semaphoreSuite } from './semaphore.suite.js'
import { spinSuite } from './spin.suite.js'
import { RedissonFixture } from './support/fixture.js'
import { wireSuite } from './wire.suite.js'

const SUITES: readonly ((fixture: RedissonFixture) => void)[] = [
  wireSuite,
  lockSuite,
  fairSuite,
  fencedSuite,
  spinSuite,
  readWriteSuite,
  multiSuite,
  redSuite,
  semaphoreSuite,
  permitsSuite,
  latchSuite,
  docsSuite,
]

/** Declares all interoperability tests for one Redisson version. */
export function interopWith(version: string): void {
  describe.concurrent(`Redisson ${version}`, () => {
    const fixture = new RedissonFixture(version)
    for (const suite of SUITES) suite(fixture)
  })
}
