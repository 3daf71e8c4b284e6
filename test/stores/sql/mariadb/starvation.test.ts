import { sitesOn } from '../../../contract/distance.js'
import { starvationSuite } from '../../../contract/starvation.suite.js'
import { startMariadb } from '../../../support/databases/mysql.js'

starvationSuite({ open: sitesOn(() => startMariadb({ fast: true })) })
