/** SQL row format 1 on PostgreSQL: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../../compat/releases/stores.js'
import { startPostgres } from '../../../support/databases/postgres.js'

await sharedObjectsSuite(new ServerStore('postgres', () => startPostgres({ fast: true })))
