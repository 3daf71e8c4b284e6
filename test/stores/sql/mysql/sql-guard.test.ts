import { mysqlGuardSuite } from '../mysql-guard.suite.js'
import { startMysql } from '../../../support/databases/mysql.js'

mysqlGuardSuite(() => startMysql({ fast: true }))
