import { describe } from 'vitest'
import { startRedis } from '../support/server.js'
import { memorySite, sitesOn } from './distance.js'
import { starvationSuite } from './starvation.suite.js'

describe('on the memory engine', () => {
  // The clock is exact, so the bound is too: one second, and a few holds.
  starvationSuite({ open: memorySite, overtakenMs: 1_800 })
})

describe('on Redis', () => {
  starvationSuite({ open: sitesOn(startRedis), only: (waiter) => waiter === 'lock' })
})
