import { MYSQL_CLIENTS } from '../../../support/databases/clients.js'
import { startMariadb } from '../../../support/databases/mysql.js'
import { describeServer } from '../../../support/databases/server.suite.js'

describeServer('a MariaDB of the tests', startMariadb, MYSQL_CLIENTS)
