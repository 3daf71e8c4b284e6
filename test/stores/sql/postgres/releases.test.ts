/** SQL row format 1 on PostgreSQL: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.ts'
import { ServerStore } from '../../../compat/releases/stores.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'

await sharedObjectsSuite(new ServerStore('postgres', () => startPostgres({ fast: true })))
