import { POOLS } from '../../../contract/over-database.js'
import { historiesOnDatabase } from '../../../properties/databases.suite.js'
import { startMariadb } from '../../../support/databases/mysql.js'

const start = () => startMariadb({ fast: true })

historiesOnDatabase('on MariaDB', { start, openPool: POOLS.mysql2, numRuns: 60 })
