/**
 * iovalkey is a fork of ioredis 5, and @redis/client is the core of node-redis, so they share those adapters.
 * `npm run test:clients` runs the whole plan of the client that each resembles; other runs only a sample.
 */
import { describe } from 'vitest'
import { RELATED_CLIENTS } from './clients.js'
import { TOPOLOGY_NAMES } from './plan.js'
import { declareRedisContracts, redisHarness } from './redis-contracts.js'
import { startForSuite } from './servers.js'
import { smokeTest } from './smoke.suite.js'
import { SUITES } from './suites.js'
import { TOPOLOGIES } from './topologies.js'

if (process.env['HOLDFAST_CLIENTS'] === undefined) {
  const deployment = startForSuite(TOPOLOGIES.single)
  for (const [title, client] of Object.entries(RELATED_CLIENTS)) {
    smokeTest(title, () => client.open(deployment().entry))
    describe(title, () => SUITES.leader(redisHarness(client, 'single', deployment)))
  }
} else
  describe.each(TOPOLOGY_NAMES)('%s', (topology) =>
    declareRedisContracts(topology, ['integration', 'full', 'deep'], RELATED_CLIENTS),
  )
