import { MYSQL_CLIENTS } from '../../../support/databases/clients.js'
import { startMysql } from '../../../support/databases/mysql.js'
import { describeServer } from '../../../support/databases/server.suite.js'

describeServer('a MySQL of the tests', startMysql, MYSQL_CLIENTS)
