import { EventEmitter } from 'node:events'
import { Redis } from 'ioredis'
import { createClient, createClientPool, createCluster, createSentinel } from 'redis'
import {
  createMultiDbClient,
  createMultiDbClientPool,
  createMultiDbCluster,
  createMultiDbSentinel,
} from 'redis'
import { describe, expect, it } from 'vitest'
import { createAdapter, subscriberFrom } from '../../../../src/stores/redis/clients/detect.js'
import { GlideClient, GlideClusterClient } from '../../../support/glide.js'
import { withoutMembers } from '../../../support/client-internals.js'

const NO_EVENTS = { onMessage: () => undefined, onResync: () => undefined, onDown: () => undefined }

const NOTHING = (): void => undefined

const SENTINELS = { name: 'main', sentinelRootNodes: [{ host: 'a', port: 1 }] }

/** By the form of client, as the functions that make them are named. Their types are too large to be compared. */
const SEVERAL_DATABASES: Readonly<Record<string, unknown>> = {
  Client: createMultiDbClient({ databases: [{ options: {} }] }),
  ClientPool: createMultiDbClientPool({ databases: [{ options: {} }] }),
  Cluster: createMultiDbCluster({ databases: [{ options: { rootNodes: [] } }] }),
  Sentinel: createMultiDbSentinel({ databases: [{ options: SENTINELS }] }),
}

interface Made {
  readonly client: { withTypeMapping(mapping: object): object }
}

describe('recognising a client', () => {
  const lazy = { lazyConnect: true }
  it.each([
    ['ioredis', new Redis(lazy)],
    ['ioredis', new Redis.Cluster([{ port: 1 }], lazy)],
    ['node-redis', createClient()],
    ['node-redis', createClientPool()],
    ['node-redis', createCluster({ rootNodes: [] })],
    ['node-redis', createSentinel({ name: 'main', sentinelRootNodes: [{ host: 'a', port: 1 }] })],
  ])('takes a client of %s', (name, client) => {
    const port = createAdapter(client)
    expect(port.library).toBe(name)
    expect(port.readiness).toBe(name === 'ioredis' ? 'waiting' : 'closed')
    expect(port.cluster).toBe(client instanceof Redis.Cluster || 'masters' in client)
  })

  it('takes clients of valkey-glide that have not connected yet', async () => {
    const options = { addresses: [{ host: '127.0.0.1', port: 1 }], databaseId: 3, lazyConnect: true }
    const one = await GlideClient.createClient(options)
    const cluster = await GlideClusterClient.createClient(options)
    const common = { library: 'valkey-glide', readiness: 'ready', database: 3, keyPrefix: '' }
    expect(createAdapter(one)).toMatchObject({ ...common, cluster: false })
    expect(createAdapter(cluster)).toMatchObject({ ...common, cluster: true })
    for (const client of [one, cluster]) client.close()
    expect(createAdapter(one).readiness).toBe('closed')
    expect(createAdapter(cluster).readiness).toBe('closed')
  })

  it('takes a view of a client of node-redis with other options', () => {
    expect(createAdapter(createClient().withTypeMapping({})).library).toBe('node-redis')
  })

  it('knows the key prefix that node-redis 6 puts before its own commands only', () => {
    expect(createAdapter(createClient({ keyPrefix: 'p:' })).keyPrefix).toBe('p:')
    expect(createAdapter(createClientPool({ keyPrefix: 'p:' })).keyPrefix).toBe('p:')
    expect(createAdapter(createCluster({ rootNodes: [], keyPrefix: 'p:' })).keyPrefix).toBe('p:')
  })

  it('knows the key prefix of a cluster of ioredis, wherever it is set', () => {
    expect(createAdapter(new Redis.Cluster([{ port: 1 }], { ...lazy, keyPrefix: 'p:' })).keyPrefix).toBe('p:')
    const redisOptions = { keyPrefix: 'p:' }
    expect(createAdapter(new Redis.Cluster([{ port: 1 }], { ...lazy, redisOptions })).keyPrefix).toBe('p:')
  })

  it.each([
    [undefined, /got a value of type undefined/],
    [null, /got null/],
    [7, /got a value of type number/],
    ['redis://localhost', /got a string.*Holdfast\.connect/],
    [Promise.resolve(), /got a promise: await it/],
    [Redis, /got a function or class: pass an instance/],
    [{}, /got a plain object/],
    [Object.create(null), /got a plain object/],
    [{ status: 'ready', options: {}, evalsha: true }, /got a plain object/],
    [[], /got an object of class Array/],
    [new Redis(lazy).pipeline(), /got an object of class/],
    [createClient().multi(), /got an object of class/],
  ])('refuses %s', (value, message) => {
    expect(() => createAdapter(value)).toThrow(TypeError)
    expect(() => createAdapter(value)).toThrow(message)
    expect(() => createAdapter(value)).toThrow(/Expected a client of ioredis 5 or 6, of node-redis/)
    expect(() => subscriberFrom(value, NO_EVENTS)).toThrow(TypeError)
  })

  it.each(Object.entries(SEVERAL_DATABASES))('refuses a client of createMultiDb%s', (form, made) => {
    const message = new RegExp(`got a client from createMultiDb${form}, .* pass a client from create${form}$`)
    const { client: several } = made as Made
    const hidden = [several, several.withTypeMapping({})].map((client) => withoutMembers(client, ['_mgr']))
    // The library returns a pair with a controller.
    for (const client of [several, several.withTypeMapping({}), made, ...hidden]) {
      expect(() => createAdapter(client)).toThrow(TypeError)
      expect(() => createAdapter(client)).toThrow(message)
      expect(() => subscriberFrom(client, NO_EVENTS)).toThrow(message)
    }
  })

  it('refuses a client of node-redis 4, which has other methods to end it', () => {
    // As far as we look at it; the library itself is no dependency.
    const old = Object.assign(new EventEmitter(), {
      isOpen: false,
      ...{ connect: NOTHING, sendCommand: NOTHING, quit: NOTHING, disconnect: NOTHING },
    })
    expect(() => createAdapter(old)).toThrow(
      /got a client of node-redis 4: install version 5 or 6 of the package redis/,
    )
    expect(() => subscriberFrom(old, NO_EVENTS)).toThrow(/node-redis 4/)
  })

  it('refuses a mock of a client, and names what there is for tests', () => {
    class RedisMock extends EventEmitter {}
    expect(() => createAdapter(new RedisMock())).toThrow(/class RedisMock, .*Holdfast\.connect\('memory:'\)/)
  })

  it('refuses a cluster of node-redis as subscriber', () => {
    expect(() => subscriberFrom(createCluster({ rootNodes: [] }), NO_EVENTS)).toThrow(/as subscriber/)
  })
})
