import { describe } from 'vitest'
import { memoryLatencyEnvironment } from './latency-environment.ts'
import { memoryEnvironment } from './memory-environment.ts'
import { OBJECT_NAMES } from './plan.ts'
import { redLockSuite } from './red-lock.suite.ts'
import { redLockMemoryEnvironment } from './red-lock-environment.ts'
import { starvationSuite } from './starvation.suite.ts'
import { SUITES } from './suites.ts'
import { Harness } from './harness.ts'

describe('on the memory engine', () => {
  const harness = new Harness(() => memoryEnvironment(), { time: 'manual', redis: false })
  for (const object of OBJECT_NAMES) SUITES[object](harness)
  redLockSuite(() => redLockMemoryEnvironment(3))
})

describe('on the memory engine', () => {
  // The manual clock allows a tight bound: one second plus a few holds.
  starvationSuite({ open: memoryLatencyEnvironment, overtakenMs: 1_800 })
})
