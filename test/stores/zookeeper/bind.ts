/** Declares the ZooKeeper entries of test/contract/bindings.ts. */
import type { Binders } from '../../contract/bindings.js'
import { sitesOn } from '../../contract/distance.js'
import { contractsOverZookeeper } from '../../contract/over-zookeeper.js'
import { standbySuite } from '../../contract/standby.suite.js'
import { starvationSuite } from '../../contract/starvation.suite.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

export const BINDERS: Binders<'zookeeper'> = {
  'contract-lock': (version) => contractsOverZookeeper(version, ['lock']),
  'contract-fair': (version) => contractsOverZookeeper(version, ['fair']),
  'contract-latch': (version) => contractsOverZookeeper(version, ['latch']),
  'contract-fenced': (version) => contractsOverZookeeper(version, ['fenced']),
  'contract-group': (version) => contractsOverZookeeper(version, ['group']),
  'contract-leader': (version) => contractsOverZookeeper(version, ['leader']),
  'contract-permits': (version) => contractsOverZookeeper(version, ['permits']),
  'contract-read-write': (version) => contractsOverZookeeper(version, ['read-write', 'multi-lock']),
  starvation: () => {
    const start = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })
    starvationSuite({ open: sitesOn(start), ordered: true })
  },
  standby: () => standbySuite(() => startZookeeper()),
}
