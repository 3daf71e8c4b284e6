/**
 * iovalkey is a fork of ioredis 5, and @redis/client is the core of node-redis, so they share those adapters.
 * `npm run test:clients` runs the whole plan of the client that each resembles; other runs only a sample.
 * It also runs node-redis 4 from here.
 */
import { describe } from 'vitest'
import { IS_NODE_REDIS_4 } from '../support/node-redis-5.ts'
import { CLIENTS, RELATED_CLIENTS } from './clients.ts'
import { REACH, TOPOLOGY_NAMES } from './plan.ts'
import { declareRedisContracts, redisHarness } from './redis-contracts.ts'
import { startForSuite } from './servers.ts'
import { smokeTest } from './smoke.suite.ts'
import { SUITES } from './suites.ts'
import { TOPOLOGIES } from './topologies.ts'

if (process.env['HOLDFAST_CLIENTS'] === undefined) {
  const deployment = startForSuite(TOPOLOGIES.single)
  for (const [title, client] of Object.entries(RELATED_CLIENTS)) {
    smokeTest(title, () => client.open(deployment().entry))
    describe(title, () => SUITES.leader(redisHarness(client, 'single', deployment)))
  }
} else if (IS_NODE_REDIS_4) {
  // The plan of a pool has every object on one server.
  const client = { ...CLIENTS['node-redis 5'], name: 'node-redis 5 pool' } as const
  describe.each(REACH[client.name])('%s', (topology) =>
    declareRedisContracts(topology, ['integration', 'full', 'deep'], { 'node-redis 4': client }),
  )
} else
  describe.each(TOPOLOGY_NAMES)('%s', (topology) =>
    declareRedisContracts(topology, ['integration', 'full', 'deep'], RELATED_CLIENTS),
  )
