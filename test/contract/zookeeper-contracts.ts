/** Runs the contract suites on ZooKeeper. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX } from '../support/matrix.ts'
import { startZookeeper } from '../support/zookeeper/server.ts'
import type { ObjectName } from './plan.ts'
import { SUITES } from './suites.ts'
import { Harness } from './harness.ts'
import { zookeeperEnvironment } from './zookeeper-environment.ts'

/** These objects wait in the plain lock's queue, so CI tests only what they store. */
const BUILT_ON_PLAIN_LOCK: readonly ObjectName[] = ['fenced', 'group']

/** Declares the contract suites for these objects. Each Holdfast has its own session. */
export function declareZookeeperContracts(version: string, objects: readonly ObjectName[]): void {
  const start = () => startZookeeper({ version, properties: { 'zookeeper.forceSync': 'no' } })
  describe(`ZooKeeper ${version}`, () => {
    const harness = new Harness(() => zookeeperEnvironment(start), {
      time: 'real',
      redis: false,
      sessions: true,
    })
    for (const object of objects)
      SUITES[object](harness, BUILT_ON_PLAIN_LOCK.includes(object) && !IS_FULL_MATRIX ? 'store' : 'complete')
  })
}
