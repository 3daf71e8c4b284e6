/**
 * Runs the latest release's contracts for locks, leaders and jobs on ZooKeeper, which cannot be simulated. edits.ts
 * leaves out the tests that a pause could fail.
 */
import { importOfRelease, suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('stores/zookeeper/contract', {
  async declare() {
    const { declareZookeeperContracts } = await importOfRelease<{
      declareZookeeperContracts: (version: string, objects: readonly string[]) => void
    }>('contract/zookeeper-contracts')
    declareZookeeperContracts('3.8', ['lock', 'leader', 'once'])
  },
})
