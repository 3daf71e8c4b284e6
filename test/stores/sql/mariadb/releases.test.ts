/** SQL row format 1 on MariaDB: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.ts'
import { ServerStore } from '../../../compat/releases/stores.ts'
import { startMariadb } from '../../../support/databases/mysql.ts'

await sharedObjectsSuite(new ServerStore('mysql', () => startMariadb({ fast: true })))
