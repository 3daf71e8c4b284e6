/** ZooKeeper layout 1: see test/compat/releases/README.md. */
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { sharedObjectsSuite } from '../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../compat/releases/stores.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

const start = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })

await sharedObjectsSuite(LATEST_RELEASE, new ServerStore('zookeeper', start))
