/** ZooKeeper layout 1: see test/compat/releases/README.md. */
import { sharedObjectsSuite } from '../../compat/releases/shared-objects.suite.ts'
import { ServerStore } from '../../compat/releases/stores.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

const start = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })

await sharedObjectsSuite(new ServerStore('zookeeper', start))
