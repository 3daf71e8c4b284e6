/** valkey-glide does not expose the cluster topology, so the adapter discovers it separately. */
import { afterAll, beforeAll, beforeEach, afterEach, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import type { ClientAdapter, SubscriberEvents } from '../../../../src/stores/redis/clients/adapter.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { GLIDE_TIMEOUTS, GlideClusterClient } from '../../../support/glide.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'
import { failure, INCR, delivery, run, script } from './calls.ts'

const LONG_MS = 60_000
const ONE_ACK = { acks: 1, timeoutMs: 5_000, responseTimeoutMs: 8_000 }

describe('the valkey-glide 2 cluster adapter', () => {
  let cluster: TestCluster
  let client: GlideClusterClient
  let adapter: ClientAdapter

  beforeAll(async () => {
    cluster = await startCluster({ noFailover: true })
  }, LONG_MS)
  beforeEach(async () => {
    client = await GlideClusterClient.createClient({
      addresses: [{ host: '127.0.0.1', port: cluster.port }],
      ...GLIDE_TIMEOUTS,
    })
    adapter = createAdapter(client)
  })
  afterEach(async () => {
    await adapter.close()
    client.close()
  })
  afterAll(() => cluster[Symbol.asyncDispose]())

  async function addressOf(key: string): Promise<string> {
    return `127.0.0.1:${String((await cluster.primaryOf(slotOf(key))).port)}`
  }

  it('knows the primary of each key after its first query', async () => {
    expect(adapter.primaries()).toEqual([''])
    await adapter.query(['PING'])
    for (const key of ['a', 'b', 'c', '{tag}:d']) expect(adapter.primaryOf(key)).toBe(await addressOf(key))
    expect(new Set(adapter.primaries())).toEqual(new Set(await Promise.all(['a', 'b', 'c'].map(addressOf))))
  })

  it('routes `query` to the primary of a key, and `queryAt` only to the given address', async () => {
    for (const key of ['a', 'b', 'c']) {
      const address = await addressOf(key)
      const nodePort = String(address.split(':')[1])
      expect(await adapter.query(['CONFIG', 'GET', 'port'], key)).toEqual(['port', nodePort])
      expect(await adapter.queryAt(address, ['CONFIG', 'GET', 'port'])).toEqual(['port', nodePort])
    }
    expect(await failure(adapter.queryAt('127.0.0.1:1', ['PING']))).toMatchObject({ kind: 'connection' })
  })

  it('routes `queryAt` through the `addressResolver`, and to the announced address if that throws', async () => {
    const { port } = await cluster.primaryOf(0)
    using proxy = await startTcpProxy(port)
    await adapter.close()
    client.close()
    client = await GlideClusterClient.createClient({
      addresses: [{ host: '127.0.0.1', port }],
      addressResolver: (host, announcedPort) => {
        if (announcedPort !== port) throw new Error('Unknown address')
        return [host, proxy.port]
      },
      ...GLIDE_TIMEOUTS,
    })
    adapter = createAdapter(client)
    for (const address of await Promise.all(['a', 'b', 'c'].map(addressOf)))
      expect(await adapter.queryAt(address, ['CONFIG', 'GET', 'port'])).toEqual([
        'port',
        address.split(':')[1],
      ])
  })

  it('sends each query without a key to another primary than the last, which may be dead', async () => {
    const ports: string[] = []
    for (let i = 0; i < 30; i++) ports.push(String(await adapter.query(['CONFIG', 'GET', 'port'])))
    expect(ports.filter((port, i) => port === ports[i - 1])).toEqual([])
  })

  it('runs scripts on the primary of their keys, with or without WAIT', async () => {
    for (const key of ['a', 'b', 'c']) {
      expect(await run(adapter, INCR, [key])).toBe(1)
      const call = { script: INCR, keys: [key], args: [] }
      const sent = delivery()
      expect(await adapter.runAndWait(call, sent, ONE_ACK)).toEqual({ reply: 2, acks: 1 })
      expect(sent.atMostOnce).toBe(true)
      expect(await (await cluster.primaryOf(slotOf(key))).send('GET', key)).toBe('2')
    }
  })

  it('fails a call with the outcome `not-applied` if it cannot load the slot map', async () => {
    const unreachable = await GlideClusterClient.createClient({
      addresses: [{ host: '127.0.0.1', port: 1 }],
      lazyConnect: true,
      advancedConfiguration: { connectionTimeout: 200 },
    })
    const call = { script: INCR, keys: ['a'], args: [] }
    const waited = createAdapter(unreachable).runAndWait(call, delivery(), ONE_ACK)
    await expect(waited).rejects.toMatchObject({ kind: 'connection', outcome: 'not-applied' })
    unreachable.close()
  })

  it('keeps working with a stale slot map after a slot has moved', async () => {
    const key = '{moves}:key'
    await run(adapter, INCR, [key])
    const call = { script: INCR, keys: [key], args: [] }
    expect(await adapter.runAndWait(call, delivery(), ONE_ACK)).toEqual({ reply: 2, acks: 1 })
    const before = adapter.primaryOf(key)
    const migration = await cluster.migrate(slotOf(key))
    await migration.end()
    expect(adapter.primaryOf(key)).toBe(before)
    const sent = delivery()
    expect(await adapter.runAndWait(call, sent, ONE_ACK)).toMatchObject({ reply: 3 })
    expect(await run(adapter, INCR, [key])).toBe(4)
    await eventually(() => adapter.primaryOf(key) !== before, 'the slot map is updated')
    expect(adapter.primaryOf(key)).toBe(await addressOf(key))
  })

  it('reports a subscription as down when its slot moves, and resubscribes', async () => {
    const lines: string[] = []
    const events: SubscriberEvents = {
      onMessage: (channel, payload) => lines.push(`${channel}: ${payload}`),
      onDown: (_cause, channels) => lines.push(`down ${String(channels)}`),
      onResync: (channels) => lines.push(`resync ${String(channels)}`),
    }
    const subscriber = adapter.createSubscriber(events, true)
    const channel = 'news:{leaves}'
    await subscriber.subscribe(channel)
    const publish = (): Promise<unknown> =>
      adapter.queryAt(adapter.primaryOf(channel), ['SPUBLISH', channel, '1'])
    await publish()
    await eventually(() => lines.length === 1, 'a message')
    const migration = await cluster.migrate(slotOf(channel))
    await migration.end()
    await eventually(() => lines.includes(`resync ${channel}`), 'a resync')
    expect(lines.slice(0, 2)).toEqual([`${channel}: 1`, `down ${channel}`])
    const linesBefore = lines.length
    await run(adapter, script("return redis.call('spublish', KEYS[1], '2')"), [channel])
    await eventually(() => lines.includes(`${channel}: 2`), 'a message arrives from the new primary')
    expect(lines.slice(linesBefore)).toEqual([`${channel}: 2`])
    await subscriber.close()
  })
})
