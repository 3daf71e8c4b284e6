import { connectionsOn } from '../sql/connections.suite.js'
import { MYSQL } from '../sql/mysql-connections.js'
import { MARIADB_DEFAULTS, mysqlSessionTests } from '../sql/mysql-sessions.js'
import { startMariadb } from '../support/databases/mysql.js'

const server = connectionsOn({ ...MYSQL, start: (settings) => startMariadb({ settings }) })
mysqlSessionTests(server, MARIADB_DEFAULTS)
