/** Runs the release's own contract suites and SQL guard tests against the current sources. */
import { describe } from 'vitest'
import { findPostgres } from '../../../tools/servers/postgres.mjs'
import { IS_FULL_MATRIX } from '../../support/matrix.js'
import { waitForSubscriptions } from './wait-for-subscriptions.js'
import { suiteOfRelease } from './suites-of-release.js'

// Many leases of these suites last only 30 to 100 ms. The manual clock keeps them from expiring on a busy machine.
suiteOfRelease('contract/memory')
if (findPostgres() !== undefined) suiteOfRelease('postgres/sql-guard')
// The same suites again. In CI, wire.test.ts and today's contracts check what is sent to Redis.
if (IS_FULL_MATRIX)
  describe('on real servers', () => {
    waitForSubscriptions()
    suiteOfRelease('contract/ioredis6')
  })
