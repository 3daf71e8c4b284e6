import { fairSuite } from './fair.suite.js'
import { fencedSuite } from './fenced.suite.js'
import { groupSuite } from './group.suite.js'
import { latchSuite } from './latch.suite.js'
import { leaderSuite } from './leader.suite.js'
import { lockSuite } from './lock.suite.js'
import { multiLockSuite } from './multi-lock.suite.js'
import { mutexSuite } from './mutex.suite.js'
import { onceSuite } from './once.suite.js'
import { permitsSuite } from './permits.suite.js'
import type { ObjectName } from './plan.js'
import { readWriteSuite } from './read-write.suite.js'
import { semaphoreSuite } from './semaphore.suite.js'
import { singleFlightSuite } from './single-flight.suite.js'
import { spinSuite } from './spin.suite.js'
import { watchSuite } from './watch.suite.js'
import type { Depth, Harness } from './harness.js'

/** The contract suite of each object. */
export const SUITES: Readonly<Record<ObjectName, (harness: Harness, depth?: Depth) => void>> = {
  lock: lockSuite,
  mutex: mutexSuite,
  'read-write': readWriteSuite,
  fair: fairSuite,
  fenced: fencedSuite,
  leader: leaderSuite,
  'single-flight': singleFlightSuite,
  spin: spinSuite,
  permits: permitsSuite,
  group: groupSuite,
  'multi-lock': multiLockSuite,
  watch: watchSuite,
  semaphore: semaphoreSuite,
  latch: latchSuite,
  once: onceSuite,
}
