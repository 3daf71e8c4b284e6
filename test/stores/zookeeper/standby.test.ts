import { standbySuite } from '../../contract/standby.suite.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

standbySuite(() => startZookeeper())
