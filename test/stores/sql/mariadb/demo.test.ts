import { describeDemo } from '../../../e2e/demo/on-database.js'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.js'
import { startMariadb } from '../../../support/databases/mysql.js'

describeDemo(startMariadb, MYSQL_CLIENTS.mysql2)
