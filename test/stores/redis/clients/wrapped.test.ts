/** What a program has put around its client of node-redis sees all commands, and decides which client gets them. */
import { createClient } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { INCR, run } from './calls.js'

type Client = ReturnType<typeof createClient>
type Command = readonly [readonly string[], ...unknown[]]

/** An object of the program's own, which has what adapters use and nothing else. */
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

/** Whatever is asked of it, the present client does. */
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
  ['5', createClient5 as unknown as typeof createClient],
  ['6', createClient],
])('a client of node-redis %s', (_, create) => {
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

  it('may get another sendCommand at any time', async () => {
    const client = await open()
    const port = createAdapter(client)
    expect(await run(port, INCR, ['spied'])).toBe(1)
    const seen: string[] = []
    const send = client.sendCommand.bind(client)
    client.sendCommand = (args, options) => {
      seen.push(String(args[0]))
      return send(args, options)
    }
    expect(await run(port, INCR, ['spied'])).toBe(2)
    expect(seen).toEqual(['EVALSHA'])
    await port.close()
    client.destroy()
  })

  it('may stand behind an object that has only what is needed', async () => {
    const client = await open()
    const seen: Command[] = []
    const port = createAdapter(wrapper(client, seen))
    expect(await run(port, INCR, ['wrapped'])).toBe(1)
    expect(seen.length).toBeGreaterThan(0)
    await port.close()
    client.destroy()
  })

  it('may be exchanged behind a forwarder', async () => {
    let client = await open()
    const port = createAdapter(forwarder(() => client))
    expect(await run(port, INCR, ['forwarded'])).toBe(1)
    client.destroy()
    client = await open()
    expect(await run(port, INCR, ['forwarded'])).toBe(2)
    await port.close()
    client.destroy()
  })
})
