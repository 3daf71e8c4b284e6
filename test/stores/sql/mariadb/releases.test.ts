/** SQL row format 1 on MariaDB: see test/compat/releases/README.md. */
import { LATEST_RELEASE } from '../../../../tools/test/release.mjs'
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../../compat/releases/stores.js'
import { startMariadb } from '../../../support/databases/mysql.js'

await sharedObjectsSuite(LATEST_RELEASE, new ServerStore('mysql', () => startMariadb({ fast: true })))
