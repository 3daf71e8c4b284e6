/** Each older release shares every object with today's version, on the stores that it has. */
import { describe } from 'vitest'
import { RELEASES, releasesSince } from '../../../../tools/test/release.mjs'
import { TempLockFile } from '../../../stores/sql/sqlite/lock-file.js'
import { startMariadb } from '../../../support/databases/mysql.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { startZookeeper } from '../../../support/zookeeper/server.js'
import { sharedObjectsSuite } from '../shared-objects.suite.js'
import { RedisStore, ServerStore } from '../stores.js'

describe('on redis', async () => {
  const store = new RedisStore()
  for (const commit of RELEASES.slice(0, -1)) await sharedObjectsSuite(commit, store)
})

const STORES = [
  ['postgres', 'c80bc81', () => startPostgres({ fast: true })],
  ['mysql', 'c80bc81', () => startMariadb({ fast: true })],
  ['zookeeper', 'c80bc81', () => startZookeeper()],
  ['sqlite', '6cf754c3', () => Promise.resolve(new TempLockFile())],
] as const

describe.for(STORES)('on %s since %s', async ([kind, since, start]) => {
  // The first test creates the table or file with the oldest release's code.
  const store = new ServerStore(kind, start)
  for (const commit of releasesSince(since).slice(0, -1)) await sharedObjectsSuite(commit, store)
})
