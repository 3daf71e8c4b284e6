/** Each node of a cluster has its own script cache. */
import { expect, onTestFinished, test } from 'vitest'
import { passThroughRun } from '../../../../src/stores/redis/clients/adapter.ts'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { startCluster } from '../../../support/cluster.ts'
import { delivery, failure, INCR } from '../clients/calls.ts'
import { CLUSTER_CLIENTS } from './clients.ts'

test('a script that an abandoned call found missing is next sent with EVAL only for the same slot', async () => {
  await using cluster = await startCluster({ primaries: 2, replicas: 0 })
  const client = await CLUSTER_CLIENTS['ioredis 6']?.(cluster.port)
  onTestFinished(() => client?.destroy())
  const adapter = createAdapter(client?.raw ?? {})
  const send = (key: string, record = delivery()) =>
    adapter.run({ script: INCR, keys: [key], args: [] }, passThroughRun(record))
  const [abandoned, otherNode, sameSlot] = [delivery(), delivery(), delivery()]
  const result = failure(send('a', abandoned))
  abandoned.abandoned = true
  await result
  // The keys `a` and `b` belong to different primaries.
  expect([await send('b', otherNode), await send('a', sameSlot)]).toEqual([1, 1])
  expect([otherNode.sends, sameSlot.sends]).toEqual([2, 1])
  await adapter.close()
})
