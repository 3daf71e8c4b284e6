import { contractsOverDatabase, POOLS } from '../../../contract/over-database.js'
import { startPostgres } from '../../../support/databases/postgres.js'

const start = () => startPostgres({ fast: true, settings: { max_connections: 400 } })

contractsOverDatabase('on PostgreSQL over pg', start, { openPool: POOLS.pg, messages: true })
