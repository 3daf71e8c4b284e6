import { startMariadb } from '../../../support/databases/mysql.js'
import { tableSuite } from '../table.suite.js'

tableSuite(() => startMariadb({ fast: true }), 'mysql2')
