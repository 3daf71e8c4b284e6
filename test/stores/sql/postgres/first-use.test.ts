import { firstConnectionSuite } from '../../../contract/first-connection.suite.ts'
import { firstUseSuite } from '../../../contract/first-use.suite.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { POOLS } from '../../../contract/sql-contracts.ts'
import { sqlEnvironment } from '../../../contract/sql-environment.ts'
import { PASSWORD } from '../../../support/databases/access.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'

const server = startForSuite(() => startPostgres({ fast: true }))

firstUseSuite(() => server().url, {
  environment: () => sqlEnvironment({ openPool: () => POOLS.pg(server().url) }),
})
firstConnectionSuite(server, {
  url: () => server().url.replace(PASSWORD, 'wrong-secret'),
  reason: /password authentication failed/,
})
