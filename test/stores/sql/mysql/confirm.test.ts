import { startMysql } from '../../../support/databases/mysql.js'
import { confirmSuite } from '../confirm.suite.js'
import { connectUser } from '../mysql-user.js'

confirmSuite(() => startMysql({ fast: true }), { pool: 'mysql2', connect: connectUser })
