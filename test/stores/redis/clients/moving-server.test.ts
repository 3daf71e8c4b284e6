/**
 * Rented servers tell whoever asks for it that they move (MOVING). A client that asked changes its connection without a word to
 * those who use it: what was subscribed is gone, and WAIT counts replicas that have confirmed nothing.
 */
import { Redis } from 'ioredis'
import { createClient as createClient6, createClientPool } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createAdapter, subscriberFrom } from '../../../../src/stores/redis/clients/detect.js'
import type { SubscriberEvents } from '../../../../src/stores/redis/clients/adapter.js'
import { eventually } from '../../../support/eventually.js'
import { startProxy, type Proxy } from '../../../support/proxy.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { INCR, delivery } from './calls.js'

const HOST = '127.0.0.1'
const ASKS_FOR_NOTICES = /^CLIENT MAINT_NOTIFICATIONS ON/i
/** For messages, and for WAIT. */
const OF_OURS = 2
const NO_REPLICAS = { acks: 0, timeoutMs: 10, responseTimeoutMs: 10_000 }

interface Opened {
  readonly raw: object
  destroy(): unknown
}

type Open = (port: number) => Promise<Opened>

const CLIENTS: readonly (readonly [name: string, open: Open])[] = [
  ['ioredis 6', (port) => ioredis(new Redis({ port, host: HOST }))],
  ['ioredis 6 with a key prefix', (port) => ioredis(new Redis({ port, host: HOST, keyPrefix: 'app:' }))],
  ['node-redis 5', (port) => nodeRedis(createClient5({ RESP: 3, socket: { port, host: HOST } }))],
  ['node-redis 6', (port) => nodeRedis(createClient6({ socket: { port, host: HOST } }))],
  ['a pool of node-redis 6', (port) => nodeRedis(createClientPool({ socket: { port, host: HOST } }))],
]

function ioredis(client: Redis): Promise<Opened> {
  client.on('error', () => undefined)
  const destroy = (): void => {
    client.disconnect()
  }
  return Promise.resolve({ raw: client, destroy })
}

interface NodeRedis {
  on(event: 'error', listener: () => void): unknown
  connect(): Promise<unknown>
  destroy(): unknown
}

async function nodeRedis(client: NodeRedis): Promise<Opened> {
  client.on('error', () => undefined)
  await client.connect()
  return { raw: client, destroy: () => client.destroy() }
}

function moving(port: number): string {
  const place = `${HOST}:${String(port)}`
  return `>4\r\n$6\r\nMOVING\r\n:1\r\n:30\r\n$${String(place.length)}\r\n${place}\r\n`
}

class Diary implements SubscriberEvents {
  readonly #lines: string[] = []

  onMessage(_channel: string, payload: string): void {
    this.#lines.push(payload)
  }

  onResync(): void {
    this.#lines.push('resync')
  }

  onDown(): void {
    this.#lines.push('down')
  }

  async hearsAgain(server: RedisServer): Promise<void> {
    await eventually(() => this.#lines.includes('resync'), 'all is subscribed again')
    await server.send('PUBLISH', 'channel', 'message')
    await eventually(() => this.#lines.includes('message'), 'a message')
  }
}

describe('a server that moves', () => {
  let server: RedisServer
  let before: Proxy
  let after: Proxy
  beforeAll(async () => {
    server = await startRedis()
  })
  beforeEach(async () => {
    before = await startProxy({ port: server.port })
    after = await startProxy({ port: server.port })
    return () => {
      before.close()
      after.close()
    }
  })
  afterAll(() => server.stop())

  it.each(CLIENTS)('tells no connection of our own, and is heard again, with %s', async (_, open) => {
    const client = await open(before.port)
    const port = createAdapter(client.raw)
    const diary = new Diary()
    const subscriber = port.createSubscriber(diary, false)
    try {
      await new Promise<void>((resolve) => port.onceReady(resolve))
      const usersOwn = before.count(ASKS_FOR_NOTICES)
      await subscriber.subscribe('channel')
      await port.runAndWait({ script: INCR, keys: ['key'], args: [] }, delivery(), NO_REPLICAS)
      expect(before.count(ASKS_FOR_NOTICES)).toBe(usersOwn)

      before.inject(moving(after.port), ASKS_FOR_NOTICES)
      await eventually(() => before.connections === OF_OURS, "the user's client has gone over")
      before.close()
      await diary.hearsAgain(server)
    } finally {
      await subscriber.close()
      await port.close()
      client.destroy()
    }
  })

  it("is heard again over a subscriber of the user's, with node-redis", async () => {
    const client = createClient6({ socket: { port: before.port, host: HOST } })
    await nodeRedis(client)
    const diary = new Diary()
    const subscriber = subscriberFrom(client, diary)
    try {
      await subscriber.subscribe('channel')
      before.inject(moving(after.port), ASKS_FOR_NOTICES)
      await diary.hearsAgain(server)
    } finally {
      await subscriber.close()
      client.destroy()
    }
  })
})
