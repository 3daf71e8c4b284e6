/** What only ioredis has: a key prefix on every command, monitor mode, settings that keep or lose commands. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import type { Redis } from 'ioredis'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import type { IoredisClient } from '../../../../src/stores/redis/clients/ioredis/client.js'
import { lightCommandClass } from '../../../../src/stores/redis/clients/ioredis/light-command.js'
import { type ClientAdapter, passThroughRun } from '../../../../src/stores/redis/clients/adapter.js'
import { eventually } from '../../../support/eventually.js'
import { startProxy, type Proxy } from '../../../support/proxy.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { ECHO, failure, GET, INCR, delivery, run, SET } from './calls.js'

const soon = (): number => 1

export function describeIoredis(name: string, Client: typeof Redis): void {
  describe(`${name} with its own settings`, () => {
    let server: RedisServer
    let proxy: Proxy
    const clients: Redis[] = []
    const ports: ClientAdapter[] = []

    beforeAll(async () => {
      server = await startRedis()
    })
    beforeEach(async () => {
      await server.send('FLUSHALL')
      proxy = await startProxy({ port: server.port })
    })
    afterEach(async () => {
      for (const port of ports.splice(0)) await port.close()
      for (const client of clients.splice(0)) client.disconnect()
      proxy.close()
    })
    afterAll(async () => {
      await server.stop()
    })

    function make(options: object): { client: Redis; port: ClientAdapter } {
      const client = new Client({ port: proxy.port, host: '127.0.0.1', ...options })
      client.on('error', () => undefined)
      const port = createAdapter(client)
      clients.push(client)
      ports.push(port)
      return { client, port }
    }

    async function ready(port: ClientAdapter): Promise<void> {
      while (port.readiness === 'waiting') await new Promise<void>((resolve) => port.onceReady(resolve))
      expect(port.readiness).toBe('ready')
    }

    it.each(['p:', Buffer.from('p:')])(
      'sends keys as they are although the client has a prefix (fault 53)',
      async (keyPrefix) => {
        const { client, port } = make({ keyPrefix, db: 2 })
        expect(port.keyPrefix).toBe('p:')
        await ready(port)
        expect(await run(port, ECHO, ['a', '{b}'], ['c'])).toEqual([['a', '{b}'], ['c']])
        await run(port, SET, ['p:key'], ['value'])
        expect(await client.get('key')).toBe('value')
        expect(proxy.accepted).toBe(2)
      },
    )

    it('opens the connection without prefix only when it is needed, and closes it', async () => {
      const { client, port } = make({ keyPrefix: 'p:' })
      await client.ping()
      expect(port.readiness).toBe('waiting')
      expect(proxy.accepted).toBe(1)
      await ready(port)
      expect(proxy.accepted).toBe(2)
      await port.close()
      await eventually(() => proxy.connections === 1, 'closed')
      expect(await client.ping()).toBe('PONG')
    })

    it('closes the connection without prefix when the user closes the client', async () => {
      const { client, port } = make({ keyPrefix: 'p:' })
      await ready(port)
      await client.quit()
      await eventually(() => proxy.connections === 0, 'both are closed')
      expect(port.readiness).toBe('closed')
    })

    it('never sends twice over the connection without prefix, and it comes back', async () => {
      const { port } = make({ keyPrefix: 'p:' })
      await ready(port)
      await run(port, INCR)
      proxy.dropReply('EVALSHA')
      const cut = delivery()
      const error = await failure(port.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(cut)))
      expect(error).toMatchObject({ kind: 'connection', outcome: 'unknown' })
      expect(cut.atMostOnce).toBe(false)
      proxy.refuse()
      proxy.cutAll()
      await eventually(() => port.readiness === 'waiting', 'waiting')
      const called = ready(port)
      await proxy.accept()
      await called
      expect(await run(port, INCR)).toBe(3)
    })

    it('is ready on the first link and after a change of links with a prefix and one waiter', async () => {
      const { client, port } = make({ keyPrefix: 'p:', lazyConnect: true })
      await ready(port)
      expect(await run(port, INCR)).toBe(1)
      expect(client.listenerCount('end')).toBeLessThanOrEqual(1)
      await port.close()
      expect(client.listenerCount('end')).toBe(0)
    })

    it('connects a client that is to connect when it is used', async () => {
      const { client, port } = make({ lazyConnect: true })
      expect(port.readiness).toBe('waiting')
      expect(proxy.accepted).toBe(0)
      await ready(port)
      expect(client.status).toBe('ready')
    })

    it('works without an offline queue', async () => {
      const { port } = make({ enableOfflineQueue: false })
      await ready(port)
      expect(await run(port, INCR)).toBe(1)
    })

    it('is waiting while the link is being given up, although the client still calls itself ready', async () => {
      const { client, port } = make({})
      await ready(port)
      client.disconnect(true)
      expect(client.status).toBe('ready')
      expect(port.readiness).toBe('waiting')
      await ready(port)
    })

    it('calls a call of unknown outcome when the time-out of the client ends it (fault tool P5)', async () => {
      const { port } = make({ commandTimeout: 50 })
      await ready(port)
      const gate = proxy.holdReplies('EVALSHA')
      const late = delivery()
      const error = await failure(port.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(late)))
      expect(error).toMatchObject({ kind: 'connection', outcome: 'unknown', message: 'Command timed out' })
      expect(late.atMostOnce).toBe(false)
      gate.release()
    })

    it('calls a call of unknown outcome when the client flushes its queue (I20)', async () => {
      const { port } = make({ maxRetriesPerRequest: 0 })
      await ready(port)
      await run(port, INCR)
      proxy.dropReply('EVALSHA')
      expect(await failure(run(port, INCR))).toMatchObject({ kind: 'connection', outcome: 'unknown' })
      expect(await server.send('GET', 'key')).toBe('2')
    })

    it('takes no commands over a monitoring connection', async () => {
      const { client, port } = make({})
      await ready(port)
      const monitor = await client.monitor()
      clients.push(monitor)
      expect(createAdapter(monitor).readiness).toBe('subscriber')
    })

    it('leaves a demoted server, once, when its address may lead elsewhere by now (fault tool P9)', async () => {
      const successor = await startRedis()
      const { client, port } = make({ host: 'localhost', family: 4, retryStrategy: soon })
      await ready(port)
      await run(port, INCR)
      await server.send('REPLICAOF', '127.0.0.1', '1')
      proxy.retarget(successor.port)
      expect(await failure(run(port, INCR))).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
      await eventually(() => proxy.accepted === 2, 'a second link')
      await ready(port)
      expect(await run(port, INCR)).toBe(1)
      await successor.send('REPLICAOF', '127.0.0.1', '1')
      for (let i = 0; i < 3; i += 1) {
        expect(await failure(run(port, INCR))).toMatchObject({ kind: 'unavailable' })
        await client.ping()
      }
      expect(proxy.accepted).toBe(2)
      await server.send('REPLICAOF', 'NO', 'ONE')
      await successor.stop()
    })

    it.each([
      ['an address that is a number', { host: '127.0.0.1', retryStrategy: soon }],
      ['a client that does not reconnect', { host: 'localhost', family: 4, retryStrategy: null }],
      [
        'a client with an own rule',
        { host: 'localhost', family: 4, retryStrategy: soon, reconnectOnError: () => false },
      ],
      [
        'a client that would lose commands',
        { host: 'localhost', family: 4, retryStrategy: soon, autoResendUnfulfilledCommands: false },
      ],
    ])('does not touch the link to a demoted server with %s', async (_name, options) => {
      const { client, port } = make(options)
      await ready(port)
      await run(port, INCR)
      await server.send('REPLICAOF', '127.0.0.1', '1')
      expect(await failure(run(port, INCR))).toMatchObject({ kind: 'unavailable' })
      expect(await client.ping()).toBe('PONG')
      expect(client.status).toBe('ready')
      expect(proxy.accepted).toBe(1)
      await server.send('REPLICAOF', 'NO', 'ONE')
    })

    it('is given light commands, unless the client wants more of them', () => {
      const commandsOf = (client: object) => lightCommandClass(client as IoredisClient)
      const { client } = make({ lazyConnect: true })
      expect(commandsOf(client)).toBeDefined()
      expect(commandsOf(make({ lazyConnect: true }).client)).toBe(commandsOf(client))
      expect(commandsOf(make({ lazyConnect: true, showFriendlyErrorStack: true }).client)).toBeUndefined()
      class Prioritised extends Client.Command {
        priority = 1
      }
      const later = make({ lazyConnect: true }).client
      const method = () => new Prioritised('evalsha')
      later.createBuiltinCommand = () => ({ string: method, buffer: method })
      expect(commandsOf(later)).toBeUndefined()
      expect(commandsOf({ options: {} })).toBeUndefined()
    })

    it('sends nothing to learn what commands the client makes', async () => {
      const { client, port } = make({})
      await ready(port)
      const sent: string[] = []
      const send = client.sendCommand.bind(client)
      client.sendCommand = (command, stream) => {
        sent.push(command.name)
        return send(command, stream)
      }
      // As wrappers leave it, which send wherever it is called from.
      client.evalsha = client.evalsha.bind(client)
      await run(port, INCR)
      expect(sent.filter((word) => word === 'evalsha')).toHaveLength(1)
    })

    it.each([{}, { showFriendlyErrorStack: true }])(
      'sends words of every length and script with %j',
      async (options) => {
        const { port } = make(options)
        await ready(port)
        const words = [
          '',
          'a',
          'b'.repeat(127),
          'c'.repeat(128),
          'd'.repeat(100_000),
          'é',
          'ключ',
          '🔒',
          '\r\n',
          '\0',
        ]
        expect(await run(port, ECHO, words, words)).toEqual([words, words])
        for (const word of words) expect(await run(port, ECHO, [word], [])).toEqual([[word], []])
        expect(await port.command(['SET', 'ключ', 'é'], 'ключ', delivery())).toBe('OK')
        expect(await run(port, GET, ['ключ'])).toBe('é')
      },
    )

    it('lets a tracer see each command and its end', async () => {
      // As instrumentation does it: around the one method that all commands pass.
      const seen: unknown[] = []
      class Traced extends Client {
        override sendCommand(...[command, stream]: Parameters<Redis['sendCommand']>): unknown {
          const { name, args, resolve } = command
          if (name === 'evalsha')
            command.resolve = (reply) => {
              seen.push([name, args.slice(1), reply])
              resolve(reply)
            }
          return super.sendCommand(command, stream)
        }
      }
      const client = new Traced({ port: proxy.port, host: '127.0.0.1' })
      clients.push(client)
      const port = createAdapter(client)
      ports.push(port)
      await ready(port)
      await run(port, INCR)
      expect(await run(port, INCR)).toBe(2)
      expect(seen.at(-1)).toEqual(['evalsha', ['1', 'key'], 2])
    })

    it('does not wait for automatic pipelines', async () => {
      const { client, port } = make({ enableAutoPipelining: true })
      await ready(port)
      await run(port, INCR)
      const calls = [run(port, INCR), port.command(['INCR', 'key'], 'key', delivery())]
      expect(client.autoPipelineQueueSize).toBe(0)
      expect(await Promise.all(calls)).toEqual([2, 3])
    })

    it('sends a script after what the user has sent before it, pipelined or not', async () => {
      const { client, port } = make({ enableAutoPipelining: true })
      await ready(port)
      await run(port, GET)
      const queued = client.set('key', 'queued')
      expect(await run(port, GET)).toBe('queued')
      const sent = client.set('key', 'sent')
      await new Promise(setImmediate)
      const next = client.set('key', 'behind it')
      expect(await run(port, GET)).toBe('behind it')
      await Promise.all([queued, sent, next])
    })

    it('serves many calls of one tick where the client pipelines', async () => {
      const { port } = make({ enableAutoPipelining: true })
      await ready(port)
      await run(port, INCR)
      const deliveries = Array.from({ length: 64 }, delivery)
      const replies = await Promise.all(
        deliveries.map((p) => port.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(p))),
      )
      expect(replies).toEqual(deliveries.map((_, i) => i + 2))
      expect(deliveries.every(({ atMostOnce: once }) => once)).toBe(true)
    })
  })
}
