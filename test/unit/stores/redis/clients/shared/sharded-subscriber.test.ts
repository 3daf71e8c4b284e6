import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, describe, expect, test } from 'vitest'
import {
  AdapterError,
  type SubscriberEvents,
  type SubscriberAdapter,
} from '../../../../../../src/stores/redis/clients/adapter.ts'
import {
  ShardedSubscriber,
  type ShardSource,
} from '../../../../../../src/stores/redis/clients/shared/sharded-subscriber.ts'
import { simulateEachTest } from '../../../../../sim/each-test.ts'
import { eventually } from '../../../../../support/eventually.ts'

/** A fake cluster that records which node owns each channel and which channels each node is subscribed to. */
class FakeCluster implements ShardSource {
  readonly slots = new Map<string, string>()
  readonly subscribed = new Map<string, Set<string>>()
  readonly connections = new Map<string, SubscriberEvents>()
  readonly refused = new Set<string>()
  /** The result of the next subscribe call for each channel, if a test overrides it. */
  readonly nextResult = new Map<string, Promise<void>>()
  refreshes = 0

  addressOf(channel: string): string {
    return this.slots.get(channel) ?? 'a'
  }

  refresh(): void {
    this.refreshes += 1
  }

  open(address: string, events: SubscriberEvents): SubscriberAdapter {
    const channels = new Set<string>()
    this.subscribed.set(address, channels)
    this.connections.set(address, events)
    return {
      subscribe: (channel) => {
        const nextResult = this.nextResult.get(channel)
        this.nextResult.delete(channel)
        if (nextResult !== undefined) return nextResult
        if (this.refused.has(channel))
          return Promise.reject(new AdapterError('MOVED', { kind: 'refused', outcome: 'not-applied' }))
        channels.add(channel)
        return Promise.resolve()
      },
      unsubscribe: (channel) => {
        channels.delete(channel)
        return Promise.resolve()
      },
      check: () => Promise.resolve(true),
      close: () => {
        this.subscribed.delete(address)
        return Promise.resolve()
      },
    }
  }
}

const cluster = new FakeCluster()
const notifications: string[] = []
const createSubscriber = (): ShardedSubscriber =>
  new ShardedSubscriber(cluster, {
    onMessage: (channel, payload) => notifications.push(`${channel}: ${payload}`),
    onDown: (_cause, channels) => notifications.push(`down ${String(channels)}`),
    onResync: (channels) => notifications.push(`resync ${String(channels)}`),
  })

afterEach(() => {
  cluster.slots.clear()
  cluster.subscribed.clear()
  notifications.length = 0
})

describe('ShardedSubscriber', () => {
  test('keeps tracking a channel that moved while its subscribe on the old node was pending', async () => {
    cluster.slots.set('x', 'a').set('y', 'a')
    const subscriber = createSubscriber()
    await subscriber.subscribe('x')
    cluster.connections.get('a')?.onDown(new Error('cut'))
    let refuse: (error: Error) => void = () => undefined
    cluster.nextResult.set('y', new Promise((_resolve, reject) => (refuse = reject)))
    const subscribing = subscriber.subscribe('y').catch((error: unknown) => error)
    cluster.slots.set('x', 'b').set('y', 'b')
    await eventually(
      () => cluster.subscribed.get('b')?.has('y') === true,
      'the channel is subscribed on the new node',
    )
    refuse(new AdapterError('closed', { kind: 'closed', outcome: 'not-applied' }))
    await subscribing
    await subscriber.unsubscribe('y')
    expect(cluster.subscribed.get('b')).toEqual(new Set(['x']))
    await subscriber.close()
  })

  test('subscribes to each channel on the node that owns its slot', async () => {
    cluster.slots.set('x', 'a').set('y', 'b')
    const subscriber = createSubscriber()
    await Promise.all([subscriber.subscribe('x'), subscriber.subscribe('y')])
    cluster.connections.get('b')?.onMessage('y', '0')
    expect([cluster.subscribed.get('a'), cluster.subscribed.get('b')]).toEqual([
      new Set(['x']),
      new Set(['y']),
    ])
    expect(notifications).toEqual(['y: 0'])
    await subscriber.close()
  })

  test('refreshes the slot map periodically, and resubscribes when a slot has moved without a notification', async () => {
    cluster.slots.set('x', 'a')
    const subscriber = createSubscriber()
    await subscriber.subscribe('x')
    const before = cluster.refreshes
    await eventually(() => cluster.refreshes > before, 'the slot map is refreshed')
    cluster.slots.set('x', 'b')
    await eventually(
      () => cluster.subscribed.get('b')?.has('x') === true,
      'the channel is subscribed on the new node',
    )
    expect(notifications).toEqual(['resync x'])
    await subscriber.close()
  })

  test('follows a failover even while other subscribe calls keep arriving', async () => {
    cluster.slots.set('x', 'a')
    const subscriber = createSubscriber()
    await subscriber.subscribe('x')
    cluster.connections.get('a')?.onDown(new Error('gone'))
    cluster.slots.set('x', 'b')
    const stop = new AbortController()
    const otherSubscribes = (async () => {
      for (let i = 0; !stop.signal.aborted; i++) {
        await subscriber.subscribe(`other ${String(i % 3)}`)
        await sleep(20)
      }
    })()
    await eventually(
      () => cluster.subscribed.get('b')?.has('x') === true,
      'the channel is subscribed on the new primary',
    )
    stop.abort()
    await otherSubscribes
    expect(notifications).toEqual(['down x', 'resync x'])
    expect(cluster.refreshes).toBeGreaterThan(0)
    await subscriber.close()
  })

  test('reports an outage only for the channels of the failed connection', async () => {
    cluster.slots.set('x', 'a').set('y', 'b')
    const subscriber = createSubscriber()
    await Promise.all([subscriber.subscribe('x'), subscriber.subscribe('y')])
    cluster.connections.get('a')?.onDown(new Error('cut'))
    cluster.connections.get('a')?.onResync()
    expect(notifications).toEqual(['down x', 'resync x'])
    await subscriber.close()
  })

  test('rejects a subscribe that gets MOVED, and a retry reaches the new node', async () => {
    const subscriber = createSubscriber()
    cluster.refused.add('x')
    await expect(subscriber.subscribe('x')).rejects.toThrow('MOVED')
    expect(cluster.refreshes).toBeGreaterThan(0)
    cluster.refused.clear()
    cluster.slots.set('x', 'b')
    await subscriber.subscribe('x')
    expect(cluster.subscribed.get('b')).toEqual(new Set(['x']))
    await subscriber.close()
  })
})

describe('ShardedSubscriber, after a node has ended a subscription,', () => {
  simulateEachTest()

  test('restores it without waiting for the periodic check of the slot map', async () => {
    const subscriber = createSubscriber()
    await subscriber.subscribe('x')
    cluster.connections.get('a')?.onShardChannelEnded?.('x')
    await sleep(1_000)
    expect(notifications).toEqual(['down x', 'resync x'])
    await subscriber.close()
  })

  test('does not restore a channel that was unsubscribed', async () => {
    const subscriber = createSubscriber()
    await subscriber.subscribe('x')
    await subscriber.unsubscribe('x')
    cluster.connections.get('a')?.onShardChannelEnded?.('x')
    await sleep(10_000)
    expect(notifications).toEqual([])
    await subscriber.close()
  })

  test('leaves the channel only on its final node if a connection fails on the way', async () => {
    cluster.slots.set('x', 'a').set('y', 'b')
    const subscriber = createSubscriber()
    await Promise.all([subscriber.subscribe('x'), subscriber.subscribe('y')])
    let fail: (error: Error) => void = () => undefined
    cluster.nextResult.set('x', new Promise((_resolve, reject) => (fail = reject)))
    cluster.slots.set('x', 'b')
    cluster.connections.get('a')?.onShardChannelEnded?.('x')
    await eventually(() => !cluster.nextResult.has('x'), 'the channel is moving')
    // After a connection error, a node's subscriber keeps the channel in order to restore it.
    cluster.subscribed.get('b')?.add('x')
    fail(new AdapterError('cut', { kind: 'connection', outcome: 'unknown' }))
    cluster.slots.set('x', 'c')
    await eventually(() => notifications.includes('resync x'), 'the channel is restored')
    expect(Object.fromEntries(cluster.subscribed)).toEqual({ b: new Set(['y']), c: new Set(['x']) })
    await subscriber.close()
  })
})
