import { startPostgres } from '../../../support/databases/postgres.js'
import { tableSuite } from '../table.suite.js'

tableSuite(() => startPostgres({ fast: true }), 'pg')
