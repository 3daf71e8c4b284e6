import { startForSuite } from '../../../contract/servers.ts'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.ts'
import { startMariadb } from '../../../support/databases/mysql.ts'
import { refusalsSuite } from '../refusals.suite.ts'

const server = startForSuite(() => startMariadb({ fast: true }))

refusalsSuite(server, MYSQL_CLIENTS.mysql2, {
  create: ['CREATE USER rotated', 'GRANT ALL ON *.* TO rotated'],
  setPassword: (password) => `ALTER USER rotated IDENTIFIED BY '${password}'`,
  reason: /Access denied/,
})
