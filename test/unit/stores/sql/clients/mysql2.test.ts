import callbacks from 'mysql2'
import promises from 'mysql2/promise'
import { expect, it } from 'vitest'
import { createHoldfast } from '../../../../../src/index.js'

it('refuses a PoolCluster and its namespaces, in both forms', () => {
  for (const cluster of [callbacks.createPoolCluster(), promises.createPoolCluster()])
    for (const client of [cluster, cluster.of('*')])
      expect(() => createHoldfast(client as never)).toThrow(/PoolCluster spans several servers/)
})
