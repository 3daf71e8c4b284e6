import { standbySuite } from '../../../contract/standby.suite.js'
import { startMariadb } from '../../../support/databases/mysql.js'

standbySuite(() => startMariadb({ fast: true }))
