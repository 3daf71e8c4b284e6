import { startMysql } from '../../../support/databases/mysql.js'
import { tableSuite } from '../table.suite.js'

tableSuite(() => startMysql({ fast: true }), 'mysql2')
