/**
 * Runs the contracts of e1316e93 for locks, leaders and jobs on ZooKeeper, which cannot be simulated. edits.ts leaves
 * out the tests that a pause could fail. The older releases do not mark those, so their copies do not run.
 */
import { importOfRelease, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('e1316e93', 'stores/zookeeper/contract', async () => {
  const { declareZookeeperContracts } = await importOfRelease<{
    declareZookeeperContracts: (version: string, objects: readonly string[]) => void
  }>('e1316e93', 'contract/zookeeper-contracts')
  declareZookeeperContracts('3.8', ['lock', 'leader', 'once'])
})
