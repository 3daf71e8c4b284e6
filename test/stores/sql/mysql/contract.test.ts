import { contractsOverDatabase, POOLS } from '../../../contract/over-database.js'
import { startMysql } from '../../../support/databases/mysql.js'

const start = () => startMysql({ fast: true, settings: { max_connections: 400 } })

contractsOverDatabase('on MySQL over mysql2', start, { openPool: POOLS.mysql2, messages: false })
