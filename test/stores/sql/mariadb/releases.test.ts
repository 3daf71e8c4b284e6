/** SQL row format 1 on MariaDB: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../../compat/releases/stores.js'
import { startMariadb } from '../../../support/databases/mysql.js'

await sharedObjectsSuite(new ServerStore('mysql', () => startMariadb({ fast: true })))
