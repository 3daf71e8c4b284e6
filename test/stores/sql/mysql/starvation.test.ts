import { sitesOn } from '../../../contract/distance.js'
import { starvationSuite } from '../../../contract/starvation.suite.js'
import { startMysql } from '../../../support/databases/mysql.js'

starvationSuite({ open: sitesOn(() => startMysql({ fast: true })) })
