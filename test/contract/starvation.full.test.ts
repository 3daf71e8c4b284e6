import { describe } from 'vitest'
import { startRedis } from '../support/server.js'
import { sitesOn } from './distance.js'
import { starvationSuite } from './starvation.suite.js'

describe('on Redis', () => {
  starvationSuite({ open: sitesOn(startRedis), only: (waiter) => waiter !== 'lock' })
})
