import { describe, test } from 'vitest'
import { startForSuite } from '../../../contract/servers.ts'
import { startCluster } from '../../../support/cluster.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { startRedis } from '../../../support/server.ts'
import { expectToEndAfter } from './idle-process.ts'

function testIdleProcess(url: () => string): void {
  test('the process ends after its work', { timeout: 120_000 }, () =>
    expectToEndAfter({ url: url(), steps: ['lease', 'scan', 'waiter', 'lateWork'] }),
  )
}

describe('a server', () => {
  const server = startForSuite(startRedis)
  testIdleProcess(() => server().url)
})

describe('Sentinel', () => {
  const group = startForSuite(() => startSentinelGroup({ noFailover: true }))
  testIdleProcess(() => `redis+sentinel://127.0.0.1:${group().sentinels[0]?.port}/${PRIMARY_NAME}`)
})

describe('a cluster', () => {
  const cluster = startForSuite(() => startCluster({ noFailover: true }))
  testIdleProcess(() => `redis+cluster://127.0.0.1:${cluster().port}`)
})
