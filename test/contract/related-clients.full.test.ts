/**
 * iovalkey is a fork of ioredis 5, and @redis/client is the core of node-redis, so they share those adapters.
 * `npm run test:clients` runs the whole plan of the client that each resembles; other runs only a sample.
 */
import { describe } from 'vitest'
import { RELATED_CLIENTS } from './clients.js'
import { declareContractsFor } from './redis-contracts.js'
import { redisEnvironment } from './redis-environment.js'
import { SUITES } from './suites.js'
import { TOPOLOGIES } from './topologies.js'
import { Harness } from './harness.js'

describe.each(Object.entries(RELATED_CLIENTS))('%s', (_title, client) => {
  if (process.env['HOLDFAST_CLIENTS'] === undefined)
    SUITES.leader(new Harness(() => redisEnvironment(client, TOPOLOGIES.single), { realTime: true }))
  else for (const share of ['sample', 'rest'] as const) declareContractsFor(client, share)
})
