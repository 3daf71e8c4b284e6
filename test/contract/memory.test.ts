import { describe } from 'vitest'
import { memorySite } from './distance.js'
import { memoryWorld } from './memory-world.js'
import { OBJECT_NAMES } from './plan.js'
import { redLockSuite } from './red-lock.suite.js'
import { redMemoryWorld } from './red-world.js'
import { starvationSuite } from './starvation.suite.js'
import { SUITES } from './suites.js'
import { Stage } from './world.js'

describe('on the memory engine', () => {
  const stage = new Stage(() => memoryWorld(), { realTime: false })
  for (const object of OBJECT_NAMES) SUITES[object](stage)
  redLockSuite(() => redMemoryWorld(3))
})

describe('on the memory engine', () => {
  // The clock is exact, so the bound is too: one second, and a few holds.
  starvationSuite({ open: memorySite, overtakenMs: 1_800 })
})

describe('on the memory engine, where callers of a process do not hand locks on', () => {
  const stage = new Stage(() => memoryWorld({ handOff: false }), { realTime: false })
  for (const object of ['lock', 'fenced', 'spin', 'group', 'multi-lock'] as const) SUITES[object](stage)
})
