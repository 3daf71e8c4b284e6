import { expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { newDelivery } from '../../../../src/engine/engine.js'
import type { ClientAdapter } from '../../../../src/stores/redis/clients/adapter.js'
import { RedisEngine } from '../../../../src/stores/redis/engine.js'

/** A fake client for a server without replicas. It records script names in `sent` and replies 1 to each. */
function recordingAdapter(sent: string[]): ClientAdapter {
  const adapter: Partial<ClientAdapter> = {
    library: 'none',
    cluster: false,
    keyPrefix: '',
    readiness: 'ready',
    primaryOf: () => '',
    query: () => Promise.resolve('redis_mode:standalone\r\nrole:master\r\nconnected_slaves:0\r\n'),
    run: ({ script, keys }, { decode }) => {
      sent.push(script.name)
      // A single call has at most three keys.
      return Promise.resolve(decode(keys.length > 3 ? keys.map(() => 1) : 1))
    },
  }
  return adapter as ClientAdapter
}

test('an acquire is sent after the releases of the same tick, even while the replica count is refreshed', async () => {
  const sent: string[] = []
  const clock = new ManualClock()
  const replication = { acks: 'any', timeoutMs: 100, explicit: false } as const
  const engine = new RedisEngine(recordingAdapter(sent), { clock, subscriber: undefined, replication })
  const acquire = (name: string) =>
    engine.execute({ op: 'lock.acquire', name, owner: 'o:1', count: 1, leaseMs: 9_000 }, newDelivery())
  const release = (name: string) =>
    engine.execute({ op: 'lock.release', name, owner: 'o:1', keepMs: 0, tombstoneMs: 0 }, newDelivery())
  await acquire('a')
  // A burst of calls turns on batching for calls in the same tick.
  await Promise.all([release('a'), release('b'), release('c')])
  await clock.advance(1_100)
  await Promise.all([release('a'), release('b'), release('c')])
  sent.length = 0
  await Promise.all([release('a'), release('b'), acquire('b')])
  expect(sent).toEqual(['lock/release', 'lock/acquire'])
})
