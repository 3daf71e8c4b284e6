import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster } from '../../../support/cluster.ts'
import { startSentinelGroup } from '../../../support/sentinel.ts'
import type { RedisServer } from '../../../support/server.ts'

const TIMEOUT_MS = 120_000
/** Long enough to trigger a failover without `noFailover`. */
const STALL_MS = 6_000

async function stall(server: RedisServer): Promise<void> {
  server.pause()
  await sleep(STALL_MS)
  server.resume()
}

// Most tests need a stable topology, even on a machine that stalls for seconds.
it(
  'a test topology with `noFailover` does not replace a primary that is paused for several seconds',
  async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    await using cluster = await startCluster({ noFailover: true })
    const [one, other] = [await group.primary(), await cluster.primaryOf(slotOf('a'))]
    await Promise.all([stall(one), stall(other)])
    expect(await group.primary()).toBe(one)
    expect(await cluster.primaryOf(slotOf('a'))).toBe(other)
  },
  TIMEOUT_MS,
)
