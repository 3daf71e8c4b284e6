import { fairSuite } from './fair.suite.ts'
import { fencedSuite } from './fenced.suite.ts'
import { groupSuite } from './group.suite.ts'
import { latchSuite } from './latch.suite.ts'
import { leaderSuite } from './leader.suite.ts'
import { lockSuite } from './lock.suite.ts'
import { multiLockSuite } from './multi-lock.suite.ts'
import { mutexSuite } from './mutex.suite.ts'
import { onceSuite } from './once.suite.ts'
import { permitsSuite } from './permits.suite.ts'
import type { ObjectName } from './plan.ts'
import { readWriteSuite } from './read-write.suite.ts'
import { semaphoreSuite } from './semaphore.suite.ts'
import { singleFlightSuite } from './single-flight.suite.ts'
import { spinSuite } from './spin.suite.ts'
import { watchSuite } from './watch.suite.ts'
import type { Depth, Harness } from './harness.ts'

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
