/** ZooKeeper layout 1: see test/releases/README.md. */
import { sharedObjectsSuite } from '../releases/shared-objects.suite.js'
import { ServerStore } from '../releases/stores.js'
import { startZookeeper } from '../support/zookeeper/server.js'

await sharedObjectsSuite('c80bc81', new ServerStore('zookeeper', startZookeeper))
