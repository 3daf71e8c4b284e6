import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { startCluster } from '../../../support/cluster.js'
import { startSentinelGroup } from '../../../support/sentinel.js'
import type { RedisServer } from '../../../support/server.js'

const LONG = 120_000
/** In topologies that are not calm a replica has long taken over. */
const SILENCE_MS = 6_000

async function silence(server: RedisServer): Promise<void> {
  server.pause()
  await sleep(SILENCE_MS)
  server.resume()
}

// Most tests want a topology as it was at the beginning, also on a machine that stands still for seconds.
it(
  'in a calm topology no replica takes over from a primary that is silent for some seconds',
  async () => {
    await using watched = await startSentinelGroup({ noFailover: true })
    await using cluster = await startCluster({ noFailover: true })
    const [one, other] = [await watched.primary(), await cluster.primaryOf(slotOf('a'))]
    await Promise.all([silence(one), silence(other)])
    expect(await watched.primary()).toBe(one)
    expect(await cluster.primaryOf(slotOf('a'))).toBe(other)
  },
  LONG,
)
