/** All that the mutex promises, on a server that has commands of its own for it. */
import { describe, expect, it } from 'vitest'
import { CLIENTS } from '../../../contract/clients.js'
import type { ClientName, TopologyName } from '../../../contract/plan.js'
import { redisWorld } from '../../../contract/redis-world.js'
import { SUITES } from '../../../contract/suites.js'
import { TOPOLOGIES } from '../../../contract/topologies.js'
import { Stage } from '../../../contract/world.js'

const PAIRS: readonly (readonly [ClientName, TopologyName])[] = [
  ['ioredis 6', 'single'],
  ['node-redis 6', 'cluster'],
  ['valkey-glide 2', 'single'],
]

describe.each(PAIRS)('over %s on %s', (client, topology) => {
  const stage = new Stage(() => redisWorld(CLIENTS[client], TOPOLOGIES[topology]), {
    realTime: true,
    cluster: topology === 'cluster',
  })
  SUITES.mutex(stage)

  it('was done by the commands', async () => {
    const infos = await stage.server.everywhere('INFO', 'commandstats')
    expect(infos.join('\n')).toMatch(/cmdstat_(?:delifeq|delex):calls=\d{2,}/)
  })
})
