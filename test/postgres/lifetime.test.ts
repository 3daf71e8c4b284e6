import { afterAll, beforeAll } from 'vitest'
import { startPostgres } from '../support/databases/postgres.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { lifetimeTests } from '../support/lifetime.suite.js'

let server: DatabaseServer
beforeAll(async () => {
  server = await startPostgres({ fast: true })
})
afterAll(() => server.stop())

lifetimeTests(() => server.url, ['lock', 'multiLock', 'semaphore', 'leader', 'campaign'])
