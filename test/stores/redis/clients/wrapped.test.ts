/**
 * An application's wrapper around a node-redis client sees every command and decides which client receives
 * it.
 */
import { createClient } from 'redis'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { nodeRedis5 } from '../../../support/node-redis-5.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { INCR, run } from './calls.ts'

type Client = ReturnType<typeof createClient>
type Command = readonly [readonly string[], ...unknown[]]

/** Returns a wrapper that has only the members that the adapter uses. */
function wrapper(client: Client, seen: Command[]): object {
  return {
    get isOpen() {
      return client.isOpen
    },
    get isReady() {
      return client.isReady
    },
    isPubSubActive: false,
    options: client.options,
    sendCommand: (...command: Parameters<Client['sendCommand']>) => {
      seen.push(command as unknown as Command)
      return client.sendCommand(...command)
    },
    connect: () => client.connect(),
    destroy: () => client.destroy(),
    on: client.on.bind(client),
    off: client.off.bind(client),
  }
}

/** Returns a proxy that forwards every access to the current client. */
function forwarder(current: () => Client): object {
  return new Proxy(
    {},
    {
      get: (_, name) => {
        const value: unknown = Reflect.get(current(), name)
        return typeof value === 'function' ? (value.bind(current()) as unknown) : value
      },
      has: (_, name) => name in current(),
    },
  )
}

describe.each([
  ['5', nodeRedis5.createClient],
  ['6', createClient],
])('the node-redis %s adapter', (_, create) => {
  let server: RedisServer
  beforeAll(async () => {
    server = await startRedis()
  })
  afterAll(() => server.stop())

  async function open(): Promise<Client> {
    const client = create({ url: server.url }) as unknown as Client
    client.on('error', () => undefined)
    await client.connect()
    return client
  }

  it("calls the client's current `sendCommand` method, even if that method was replaced after the first call", async () => {
    const client = await open()
    const adapter = createAdapter(client)
    expect(await run(adapter, INCR, ['spied'])).toBe(1)
    const seen: string[] = []
    const send = client.sendCommand.bind(client)
    client.sendCommand = (args, options) => {
      seen.push(String(args[0]))
      return send(args, options)
    }
    expect(await run(adapter, INCR, ['spied'])).toBe(2)
    expect(seen).toEqual(['EVALSHA'])
    await adapter.close()
    client.destroy()
  })

  it('works through a minimal wrapper object', async () => {
    const client = await open()
    const seen: Command[] = []
    const adapter = createAdapter(wrapper(client, seen))
    expect(await run(adapter, INCR, ['wrapped'])).toBe(1)
    expect(seen.length).toBeGreaterThan(0)
    await adapter.close()
    client.destroy()
  })

  it('uses the new client when a JavaScript proxy starts forwarding to a different client', async () => {
    let client = await open()
    const adapter = createAdapter(forwarder(() => client))
    expect(await run(adapter, INCR, ['forwarded'])).toBe(1)
    client.destroy()
    client = await open()
    expect(await run(adapter, INCR, ['forwarded'])).toBe(2)
    await adapter.close()
    client.destroy()
  })
})
