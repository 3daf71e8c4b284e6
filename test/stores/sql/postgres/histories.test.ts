import { POOLS } from '../../../contract/over-database.js'
import { historiesOnDatabase } from '../../../properties/databases.suite.js'
import { startPostgres } from '../../../support/databases/postgres.js'

const start = () => startPostgres({ fast: true })

historiesOnDatabase('on PostgreSQL', { start, openPool: POOLS.pg, numRuns: 15 })
