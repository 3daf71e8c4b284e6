/** What valkey-glide does not show of a cluster, and is found out beside it. */
import { afterAll, beforeAll, beforeEach, afterEach, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import type { ClientAdapter, SubscriberEvents } from '../../../../src/stores/redis/clients/adapter.js'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { startCluster, type TestCluster } from '../../../support/cluster.js'
import { eventually } from '../../../support/eventually.js'
import { GlideClusterClient } from '../../../support/glide.js'
import { failure, INCR, delivery, run, script } from './calls.js'

const LONG_MS = 60_000
const DEMAND = { acks: 1, timeoutMs: 5_000, responseTimeoutMs: 8_000 }

describe('a cluster over valkey-glide 2', () => {
  let cluster: TestCluster
  let client: GlideClusterClient
  let port: ClientAdapter

  beforeAll(async () => {
    cluster = await startCluster({ noFailover: true })
  }, LONG_MS)
  beforeEach(async () => {
    client = await GlideClusterClient.createClient({
      addresses: [{ host: '127.0.0.1', port: cluster.port }],
      requestTimeout: 2_000,
    })
    port = createAdapter(client)
  })
  afterEach(async () => {
    await port.close()
    client.close()
  })
  afterAll(() => cluster[Symbol.asyncDispose]())

  async function addressOf(key: string): Promise<string> {
    return `127.0.0.1:${String((await cluster.primaryOf(slotOf(key))).port)}`
  }

  it('knows the place of each key once it was asked anything', async () => {
    expect(port.primaries()).toEqual([''])
    await port.query(['PING'])
    for (const key of ['a', 'b', 'c', '{tag}:d']) expect(port.primaryOf(key)).toBe(await addressOf(key))
    expect(new Set(port.primaries())).toEqual(new Set(await Promise.all(['a', 'b', 'c'].map(addressOf))))
  })

  it('asks the primary of a key, or the one at an address and no other', async () => {
    for (const key of ['a', 'b', 'c']) {
      const address = await addressOf(key)
      const itsPort = String(address.split(':')[1])
      expect(await port.query(['CONFIG', 'GET', 'port'], key)).toEqual(['port', itsPort])
      expect(await port.queryAt(address, ['CONFIG', 'GET', 'port'])).toEqual(['port', itsPort])
    }
    expect(await failure(port.queryAt('127.0.0.1:1', ['PING']))).toMatchObject({ kind: 'connection' })
  })

  it('runs scripts, and scripts that a replica confirms, where their keys are', async () => {
    for (const key of ['a', 'b', 'c']) {
      expect(await run(port, INCR, [key])).toBe(1)
      const call = { script: INCR, keys: [key], args: [] }
      const sent = delivery()
      expect(await port.runAndWait(call, sent, DEMAND)).toEqual({ reply: 2, acks: 1 })
      expect(sent.atMostOnce).toBe(true)
      expect(await (await cluster.primaryOf(slotOf(key))).send('GET', key)).toBe('2')
    }
  })

  it('has sent nothing when it does not get to know the places', async () => {
    const lost = await GlideClusterClient.createClient({
      addresses: [{ host: '127.0.0.1', port: 1 }],
      lazyConnect: true,
      advancedConfiguration: { connectionTimeout: 200 },
    })
    const call = { script: INCR, keys: ['a'], args: [] }
    const waited = createAdapter(lost).runAndWait(call, delivery(), DEMAND)
    await expect(waited).rejects.toMatchObject({ kind: 'connection', outcome: 'not-applied' })
    lost.close()
  })

  it('goes on after a slot has moved, with what it knew before', async () => {
    const key = '{moves}:key'
    await run(port, INCR, [key])
    const call = { script: INCR, keys: [key], args: [] }
    expect(await port.runAndWait(call, delivery(), DEMAND)).toEqual({ reply: 2, acks: 1 })
    const before = port.primaryOf(key)
    const migration = await cluster.migrate(slotOf(key))
    await migration.end()
    expect(port.primaryOf(key)).toBe(before)
    const sent = delivery()
    expect(await port.runAndWait(call, sent, DEMAND)).toMatchObject({ reply: 3 })
    expect(await run(port, INCR, [key])).toBe(4)
    await eventually(() => port.primaryOf(key) !== before, 'the new place')
    expect(port.primaryOf(key)).toBe(await addressOf(key))
  })

  it('is told of the end of a subscription whose slot moves, and has it again', async () => {
    const lines: string[] = []
    const events: SubscriberEvents = {
      onMessage: (channel, payload) => lines.push(`${channel}: ${payload}`),
      onDown: (_cause, channels) => lines.push(`down ${String(channels)}`),
      onResync: (channels) => lines.push(`resync ${String(channels)}`),
    }
    const subscriber = port.createSubscriber(events, true)
    const channel = 'news:{leaves}'
    await subscriber.subscribe(channel)
    const publish = (): Promise<unknown> => port.queryAt(port.primaryOf(channel), ['SPUBLISH', channel, '1'])
    await publish()
    await eventually(() => lines.length === 1, 'a message')
    const migration = await cluster.migrate(slotOf(channel))
    await migration.end()
    await eventually(() => lines.includes(`resync ${channel}`), 'a resync')
    expect(lines.slice(0, 2)).toEqual([`${channel}: 1`, `down ${channel}`])
    const heardBefore = lines.length
    await run(port, script("return redis.call('spublish', KEYS[1], '2')"), [channel])
    await eventually(() => lines.includes(`${channel}: 2`), 'a message from the new place')
    expect(lines.slice(heardBefore)).toEqual([`${channel}: 2`])
    await subscriber.close()
  })
})
