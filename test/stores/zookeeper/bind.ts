/** Declares the ZooKeeper entries of test/contract/bindings.ts. */
import type { Binders } from '../../contract/bindings.ts'
import { latencyEnvironmentsOn } from '../../contract/latency-environment.ts'
import { declareZookeeperContracts } from '../../contract/zookeeper-contracts.ts'
import { startForSuite } from '../../contract/servers.ts'
import { standbySuite } from '../../contract/standby.suite.ts'
import { starvationSuite } from '../../contract/starvation.suite.ts'
import { slowRepliesSuite } from '../../faults/slow-replies.suite.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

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
