import { beforeEach } from 'vitest'
import { ON_REAL_TIME } from '../../test/sim/each-test.ts'

// Test files share a worker, so each would otherwise report the coverage of all earlier files again.
const coverage = globalThis.__stryker__?.mutantCoverage
if (coverage !== undefined) coverage.perTest = {}

// A stall of the machine could fail these tests, and that would count as a kill.
beforeEach(({ task, skip }) => skip(ON_REAL_TIME.test(task.fullTestName)))
