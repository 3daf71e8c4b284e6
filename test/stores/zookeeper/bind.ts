/** Declares the ZooKeeper entries of test/contract/bindings.ts. */
import type { Binders } from '../../contract/bindings.js'
import { latencyEnvironmentsOn } from '../../contract/latency-environment.js'
import { declareZookeeperContracts } from '../../contract/zookeeper-contracts.js'
import { startForSuite } from '../../contract/servers.js'
import { standbySuite } from '../../contract/standby.suite.js'
import { starvationSuite } from '../../contract/starvation.suite.js'
import { slowRepliesSuite } from '../../faults/slow-replies.suite.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

const OBJECTS = {
  '3.8': ['lock', 'single-flight', 'once'],
  '3.9': ['fenced', 'group', 'read-write', 'multi-lock'],
  '3.10': ['fair', 'leader', 'permits', 'latch'],
} as const

const startFast = () => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } })

export const BINDERS: Binders<'zookeeper'> = {
  contract: (version) => declareZookeeperContracts(version, OBJECTS[version]),
  starvation: () => {
    starvationSuite({
      open: latencyEnvironmentsOn(startForSuite(startFast)),
      ordered: true,
      concurrent: true,
    })
  },
  standby: () => standbySuite(startForSuite(startZookeeper)),
  'slow-replies': (_version, run) =>
    slowRepliesSuite(startForSuite(startFast), { run, concurrent: true, lacks: ['mutex', 'spinLock'] }),
}
