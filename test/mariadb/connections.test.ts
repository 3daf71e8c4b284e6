import { connectionsOn } from '../sql/connections.suite.js'
import { MYSQL } from '../sql/mysql-connections.js'
import { startMariadb } from '../support/databases/mysql.js'

connectionsOn({ ...MYSQL, start: (settings) => startMariadb({ settings }) })
