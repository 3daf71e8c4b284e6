import { sitesOn } from '../../../contract/distance.js'
import { starvationSuite } from '../../../contract/starvation.suite.js'
import { startPostgres } from '../../../support/databases/postgres.js'

starvationSuite({ open: sitesOn(() => startPostgres({ fast: true })) })
