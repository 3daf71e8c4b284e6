/**
 * iovalkey is a fork of ioredis 5, and @redis/client is the core of node-redis, so they share those adapters.
 * `npm run test:clients` runs the whole plan of the client that each resembles; other runs only a sample.
 */
import { describe } from 'vitest'
import { RELATED_CLIENTS } from './clients.js'
import { overKind } from './over-client.js'
import { redisWorld } from './redis-world.js'
import { SUITES } from './suites.js'
import { TOPOLOGIES } from './topologies.js'
import { Stage } from './world.js'

describe.each(Object.entries(RELATED_CLIENTS))('%s', (_title, client) => {
  if (process.env['HOLDFAST_CLIENTS'] === undefined)
    SUITES.leader(new Stage(() => redisWorld(client, TOPOLOGIES.single), { realTime: true }))
  else for (const share of ['sample', 'rest'] as const) overKind(client, share)
})
