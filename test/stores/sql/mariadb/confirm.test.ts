import { startMariadb } from '../../../support/databases/mysql.js'
import { confirmSuite } from '../confirm.suite.js'
import { connectUser } from '../mysql-user.js'

confirmSuite(() => startMariadb({ fast: true }), { pool: 'mysql2', connect: connectUser })
