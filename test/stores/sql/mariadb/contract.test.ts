import { contractsOverDatabase, POOLS } from '../../../contract/over-database.js'
import { startMariadb } from '../../../support/databases/mysql.js'

const start = () => startMariadb({ fast: true, settings: { max_connections: 400 } })

contractsOverDatabase('on MariaDB over mysql2', start, { openPool: POOLS.mysql2, messages: false })
