import { firstConnectionSuite } from '../../../contract/first-connection.suite.ts'
import { firstUseSuite } from '../../../contract/first-use.suite.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { POOLS } from '../../../contract/sql-contracts.ts'
import { sqlEnvironment } from '../../../contract/sql-environment.ts'
import { PASSWORD } from '../../../support/databases/access.ts'
import { startMariadb } from '../../../support/databases/mysql.ts'

const server = startForSuite(() => startMariadb({ fast: true }))

firstUseSuite(() => server().url, {
  environment: () => sqlEnvironment({ openPool: () => POOLS.mysql2(server().url) }),
})
firstConnectionSuite(server, {
  url: () => server().url.replace(PASSWORD, 'wrong-secret'),
  reason: /Access denied/,
})
