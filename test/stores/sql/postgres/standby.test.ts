import { standbySuite } from '../../../contract/standby.suite.js'
import { startPostgres } from '../../../support/databases/postgres.js'

standbySuite(() => startPostgres({ fast: true }))
