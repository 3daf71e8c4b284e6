import { startForSuite } from '../../../contract/servers.js'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.js'
import { startMariadb } from '../../../support/databases/mysql.js'
import { refusalsSuite } from '../refusals.suite.js'

const server = startForSuite(() => startMariadb({ fast: true }))

refusalsSuite(server, MYSQL_CLIENTS.mysql2, {
  create: ['CREATE USER rotated', 'GRANT ALL ON *.* TO rotated'],
  setPassword: (password) => `ALTER USER rotated IDENTIFIED BY '${password}'`,
  reason: /Access denied/,
})
