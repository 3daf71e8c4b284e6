import '../../../support/require-glide.js'
import { describe, test } from 'vitest'
import { startForSuite } from '../../../contract/servers.js'
import { startCluster } from '../../../support/cluster.js'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.js'
import { startRedis } from '../../../support/server.js'
import { GLIDE, SIMULATED_LIBRARIES } from './connect-with.js'
import { expectToEndAfter } from './idle-process.js'

const LIBRARIES = [...SIMULATED_LIBRARIES, 'iovalkey']

function testIdleProcess(libraries: readonly string[], url: () => string): void {
  test.each(libraries)(
    'with %s, the process ends after its work',
    (library) => expectToEndAfter({ library, url: url(), steps: ['lease', 'scan', 'waiter', 'lateWork'] }),
    120_000,
  )
}

describe('a server', () => {
  const server = startForSuite(startRedis)
  testIdleProcess([...LIBRARIES, GLIDE], () => server().url)
})

describe('Sentinel', () => {
  const group = startForSuite(() => startSentinelGroup({ noFailover: true }))
  testIdleProcess(LIBRARIES, () => `redis+sentinel://127.0.0.1:${group().sentinels[0]?.port}/${PRIMARY_NAME}`)
})

describe('a cluster', () => {
  const cluster = startForSuite(() => startCluster({ noFailover: true }))
  testIdleProcess([...LIBRARIES, GLIDE], () => `redis+cluster://127.0.0.1:${cluster().port}`)
})
