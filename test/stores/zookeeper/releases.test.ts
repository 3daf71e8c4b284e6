/** ZooKeeper layout 1: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../compat/releases/stores.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

const start = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })

await sharedObjectsSuite(new ServerStore('zookeeper', start))
