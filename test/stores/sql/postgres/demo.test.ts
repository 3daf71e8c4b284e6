import { describeDemo } from '../../../e2e/demo/on-database.js'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.js'
import { startPostgres } from '../../../support/databases/postgres.js'

describeDemo(startPostgres, POSTGRES_CLIENTS.pg)
