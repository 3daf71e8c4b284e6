import { sitesOn } from '../../contract/distance.js'
import { starvationSuite } from '../../contract/starvation.suite.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

const start = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })

starvationSuite({ open: sitesOn(start), ordered: true })
