/** Lists the suites that run against each Redisson version. */
import { describe } from 'vitest'
import { latchSuite } from './count-down-latch.suite.ts'
import { docsSuite } from './docs.suite.ts'
import { fairSuite } from './fair.suite.ts'
import { fencedSuite } from './fenced.suite.ts'
import { lockSuite } from './lock.suite.ts'
import { multiSuite } from './multi.suite.ts'
import { permitsSuite } from './permits.suite.ts'
import { redSuite } from './red.suite.ts'
import { readWriteSuite } from './read-write.suite.ts'
import { semaphoreSuite } from './semaphore.suite.ts'
import { spinSuite } from './spin.suite.ts'
import { RedissonFixture } from './support/fixture.ts'
import { wireSuite } from './wire.suite.ts'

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
