import { expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { newDelivery } from '../../../../src/engine/engine.js'
import type { ClientAdapter } from '../../../../src/stores/redis/clients/adapter.js'
import { RedisEngine } from '../../../../src/stores/redis/engine.js'

/** A client on a server without replicas, which answers every script with 1. */
function listeningPort(sent: string[]): ClientAdapter {
  const port: Partial<ClientAdapter> = {
    library: 'none',
    cluster: false,
    keyPrefix: '',
    readiness: 'ready',
    primaryOf: () => '',
    query: () => Promise.resolve('redis_mode:standalone\r\nrole:master\r\nconnected_slaves:0\r\n'),
    run: ({ script, keys }, { decode }) => {
      sent.push(script.name)
      return Promise.resolve(decode(script.name.endsWith('many') ? keys.map(() => 1) : 1))
    },
  }
  return port as ClientAdapter
}

test('a grant does not overtake the releases of its turn while the replicas are counted anew', async () => {
  const sent: string[] = []
  const clock = new ManualClock()
  const replication = { acks: 'any', timeoutMs: 100, explicit: false } as const
  const engine = new RedisEngine(listeningPort(sent), { clock, subscriber: undefined, replication })
  const take = (name: string) =>
    engine.execute({ op: 'lock.acquire', name, owner: 'o:1', count: 1, leaseMs: 9_000 }, newDelivery())
  const free = (name: string) =>
    engine.execute({ op: 'lock.release', name, owner: 'o:1', keepMs: 0, tombstoneMs: 0 }, newDelivery())
  await take('a')
  // A crowd, after which calls of one turn wait for each other.
  await Promise.all([free('a'), free('b'), free('c')])
  await clock.advance(1_100)
  await Promise.all([free('a'), free('b'), free('c')])
  sent.length = 0
  await Promise.all([free('a'), free('b'), take('b')])
  expect(sent.map((name) => name.split(',')[0])).toEqual(['lock/release', 'lock/acquire'])
})
