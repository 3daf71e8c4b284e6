import { mysqlGuardSuite } from '../mysql-guard.suite.js'
import { startMariadb } from '../../../support/databases/mysql.js'

mysqlGuardSuite(() => startMariadb({ fast: true }))
